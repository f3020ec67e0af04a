package spill

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"slices"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/internal/base/writebehind"
)

// Sorter sorts more pairs of a key and a value than fit into memory. It is not safe for concurrent
// use, and only [Sorter.Close] may follow an error.
//
// Each full buffer becomes a sorted run of level 0. Once a level has fanIn runs, they are merged
// into one of the next level, so the memory grows only with the logarithm of the data.
type Sorter struct {
	ctx         context.Context
	fs          vfs.FS
	dir         string
	bufferBytes int
	fanIn       int
	buffers     writebehind.Buffers[buffer]
	levels      []*level // belongs to the running write
}

// NewSorter returns a sorter that uses about so many bytes of memory, which must be below 4 GiB. It
// keeps a compressed copy of the pairs in unnamed files of dir, and fails once ctx has ended.
func NewSorter(ctx context.Context, fs vfs.FS, dir string, memory int) *Sorter {
	s := &Sorter{ctx: ctx, fs: fs, dir: dir, bufferBytes: memory / 4}
	s.fanIn = max(2, memory/4/runReaderBytes)
	return s
}

// Add copies a pair.
func (s *Sorter) Add(key, value []byte) error {
	b := &s.buffers.Current
	if len(b.data)+len(key)+len(value)+pairBytes*len(b.pairs) > s.bufferBytes {
		if err := s.buffers.Swap(s.writeRun); err != nil {
			return err
		}
	}
	if b.data == nil {
		b.data = make([]byte, 0, s.bufferBytes)
	}
	p := pair{at: uint32(len(b.data)), keyLen: uint32(len(key)), valueLen: uint32(len(value))}
	b.pairs = append(b.pairs, p)
	b.data = append(append(b.data, key...), value...)
	return nil
}

// Drain calls fn for each pair by ascending key, and closes the sorter. Of equal keys, the one that
// was added last comes first. The arguments are valid only during the call.
func (s *Sorter) Drain(fn func(key, value []byte) error) error {
	defer s.Close()
	if err := s.buffers.Flush(s.writeRun); err != nil {
		return err
	}
	s.buffers = writebehind.Buffers[buffer]{}
	return merge(s.ctx, s.levels, fn)
}

// Close frees the disk space. It may be called again.
func (s *Sorter) Close() {
	_ = s.buffers.Wait() // the pairs are discarded
	for _, l := range s.levels {
		l.clear()
	}
}

func (s *Sorter) writeRun(b *buffer) error {
	if len(b.pairs) == 0 {
		return nil
	}
	b.sort(b.pairs, 0)
	err := s.level(0).appendRun(b.each)
	b.data, b.pairs = b.data[:0], b.pairs[:0]
	for i := 0; err == nil && len(s.levels[i].runs) == s.fanIn; i++ {
		err = s.level(i + 1).appendRun(func(add pairFunc) error {
			return merge(s.ctx, s.levels[i:i+1], add)
		})
		s.levels[i].clear()
	}
	return err
}

func (s *Sorter) level(i int) *level {
	if i == len(s.levels) {
		s.levels = append(s.levels, &level{fs: s.fs, dir: s.dir})
	}
	return s.levels[i]
}

type pairFunc = func(key, value []byte) error

// buffer holds the pairs of the next run.
type buffer struct {
	data  []byte
	pairs []pair
}

// pair locates a key and the value that follows it.
type pair struct {
	word                 uint64 // see [buffer.sort]
	at, keyLen, valueLen uint32
}

const (
	pairBytes = 24
	// A few pairs, and those with a long common prefix, are sorted by their whole keys.
	minSortedByWord = 8
	maxWordOffset   = 128
)

func (b *buffer) key(p pair) []byte { return b.data[p.at:][:p.keyLen] }

// sort orders pairs whose keys, padded with zeros, are equal up to offset. It compares copies of
// the next 8 bytes, because each access to a key misses the processor's cache.
func (b *buffer) sort(pairs []pair, offset uint32) {
	if len(pairs) < minSortedByWord || offset > maxWordOffset {
		slices.SortFunc(pairs, func(p, q pair) int {
			return cmp.Or(bytes.Compare(b.key(p), b.key(q)), cmp.Compare(q.at, p.at),
				cmp.Compare(q.valueLen, p.valueLen)) // an empty pair has the offset of the next
		})
		return
	}
	for i, p := range pairs {
		var word [8]byte
		copy(word[:], b.key(p)[min(offset, p.keyLen):])
		pairs[i].word = binary.BigEndian.Uint64(word[:])
	}
	slices.SortFunc(pairs, func(p, q pair) int { return cmp.Compare(p.word, q.word) })
	for len(pairs) > 0 {
		n := 1
		for n < len(pairs) && pairs[n].word == pairs[0].word {
			n++
		}
		if n > 1 {
			b.sort(pairs[:n], offset+8)
		}
		pairs = pairs[n:]
	}
}

func (b *buffer) each(fn pairFunc) error {
	for _, p := range b.pairs {
		if err := fn(b.key(p), b.data[p.at+p.keyLen:][:p.valueLen]); err != nil {
			return err
		}
	}
	return nil
}
