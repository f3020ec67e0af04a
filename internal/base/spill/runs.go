package spill

import (
	"bufio"
	"bytes"
	"cmp"
	"container/heap"
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"slices"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/klauspost/compress/s2"
)

// A run is an S2 stream, whose blocks have checksums, of pairs:
//
//	length of the key (4) | length of the value (4) | key | value
//
// It is not a [Stream], because that keeps a block in memory until its file is closed, and is read
// twice.
const (
	runBlockBytes  = 32 << 10
	runReaderBytes = 2 * runBlockBytes
	pairHeadBytes  = 8
)

// level is a file of runs.
type level struct {
	fs   vfs.FS
	dir  string
	file vfs.File // nil without runs
	size int64
	runs []run // from the oldest
}

type run struct{ offset, pairs int64 }

func (l *level) clear() {
	if l.file != nil {
		_ = l.file.Close() // it has no name
	}
	*l = level{fs: l.fs, dir: l.dir}
}

// Write implements io.Writer.
func (l *level) Write(b []byte) (int, error) {
	n, err := l.file.Write(b)
	l.size += int64(n)
	if err != nil {
		return n, fmt.Errorf("%w: %w", ErrWrite, err)
	}
	return n, nil
}

// appendRun stores the pairs that each passes in their order.
func (l *level) appendRun(each func(pairFunc) error) (err error) {
	if l.file == nil {
		if l.file, err = createUnnamed(l.fs, l.dir); err != nil {
			return err
		}
	}
	r := run{offset: l.size}
	file := bufio.NewWriterSize(l, maxBlockSize)
	blocks := s2.NewWriter(file, s2.WriterBlockSize(runBlockBytes), s2.WriterConcurrency(1))
	w := bufio.NewWriterSize(blocks, runBlockBytes)
	var head [pairHeadBytes]byte
	err = each(func(key, value []byte) error {
		r.pairs++
		binary.LittleEndian.PutUint32(head[:], uint32(len(key)))
		binary.LittleEndian.PutUint32(head[4:], uint32(len(value)))
		_, _ = w.Write(head[:]) // errors are sticky
		_, _ = w.Write(key)
		_, err := w.Write(value)
		return err
	})
	l.runs = append(l.runs, r)
	return cmp.Or(err, w.Flush(), blocks.Close(), file.Flush())
}

// runReader stands between a key and its value, so that a merge holds only one value.
type runReader struct {
	in   *s2.Reader
	age  int   // 0 for the newest run
	left int64 // pairs, including the current one
	head []byte
	key  []byte
}

func (r *runReader) read(into *[]byte, n uint32) error {
	*into = slices.Grow((*into)[:0], int(n))[:n]
	if _, err := io.ReadFull(r.in, *into); err != nil {
		return fmt.Errorf("read a temporary file: %w", err)
	}
	return nil
}

func (r *runReader) readKey() error {
	if err := r.read(&r.head, pairHeadBytes); err != nil {
		return err
	}
	return r.read(&r.key, binary.LittleEndian.Uint32(r.head))
}

// merge calls fn for the pairs of all runs, in the order of [Sorter.Drain].
func merge(ctx context.Context, levels []*level, fn pairFunc) error {
	var readers runHeap
	for _, l := range levels {
		for _, run := range slices.Backward(l.runs) {
			r := &runReader{age: len(readers), left: run.pairs}
			section := io.NewSectionReader(l.file, run.offset, l.size-run.offset)
			r.in = s2.NewReader(section, s2.ReaderMaxBlockSize(runBlockBytes))
			if err := r.readKey(); err != nil {
				return err
			}
			readers = append(readers, r)
		}
	}
	heap.Init(&readers)
	var value []byte
	for len(readers) > 0 && ctx.Err() == nil {
		r := readers[0]
		if err := r.read(&value, binary.LittleEndian.Uint32(r.head[4:])); err != nil {
			return err
		}
		if err := fn(r.key, value); err != nil {
			return err
		}
		if r.left--; r.left == 0 {
			heap.Pop(&readers)
			continue
		}
		if err := r.readKey(); err != nil {
			return err
		}
		heap.Fix(&readers, 0)
	}
	return context.Cause(ctx)
}

// runHeap implements heap.Interface.
type runHeap []*runReader

func (h runHeap) Len() int      { return len(h) }
func (h runHeap) Swap(i, j int) { h[i], h[j] = h[j], h[i] }
func (h *runHeap) Push(r any)   { *h = append(*h, r.(*runReader)) }

func (h runHeap) Less(i, j int) bool {
	order := bytes.Compare(h[i].key, h[j].key)
	return order < 0 || (order == 0 && h[i].age < h[j].age)
}

func (h *runHeap) Pop() any {
	last := (*h)[len(*h)-1]
	*h = (*h)[:len(*h)-1]
	return last
}
