package kv

import (
	"errors"
	"io"

	"github.com/cockroachdb/pebble/v2"

	"repld/internal/base/striped"
	"repld/internal/kv/emptyranges"
	"repld/internal/kv/nowait"
)

// stateReader reads the applied state for a ReadView or an Evaluator. All their calls into Pebble
// pass through Get and openSource, so every kind of row can be read without blocking (R22).
type stateReader struct {
	s           *Store
	snap        pinnedState      // nil for the latest state
	snapEmpty   emptyranges.View // the ranges that are empty in snap
	snapVersion uint64           // of the changeTable, before snap was taken

	since     uint64 // version of the state at ReadView.BeginReads
	validates bool   // the view was not pinned then
	conflict  bool   // a read since then may have seen a later state

	stripe       striped.Stripe // of its references to the store
	searched     bool           // a read has searched the memtables or tables
	hasMetaCache bool           // so the keys of which it needs no value stay out of the read cache
	nonblocking  bool
	readTables   bool  // see ReadTables
	miss         *Miss // what nonblocking reads could not read; nil if they all succeeded

	effort  effortMeter
	reserve func(bytes int) error // see LimitReads
	loan    cacheLoan             // see BorrowCache
}

// pointReader is the point read of Pebble and of stateReader.
type pointReader interface {
	Get(row []byte) (value []byte, closer io.Closer, err error)
}

// blockingReader returns a reader of the latest state, for work that nobody else waits for.
func (s *Store) blockingReader() *stateReader { return &stateReader{s: s} }

// sourceOf returns what r reads: its snapshot, or the latest state.
func sourceOf(r *stateReader) pebble.Reader {
	if r.snap != nil {
		return snapshotOf(r.snap)
	}
	return engineOf(r.s).db
}

// Get implements pointReader. It does not look at the write buffer.
func (r *stateReader) Get(row []byte) (value []byte, closer io.Closer, err error) {
	r.s.recordRead(1)
	files := engineOf(r.s).files
	defer r.recordTableReads(files.Reads())
	if !r.nonblocking {
		return sourceOf(r).Get(row)
	}
	nowait.Set(true)
	defer nowait.Set(false)
	if files.Waiting() {
		value, closer, err = seekRow(sourceOf(r), row)
	} else if value, closer, err = sourceOf(r).Get(row); err == nil && len(value) == 0 {
		// If Pebble finds the key but cannot load its value, only Close reports that.
		closer, err = nopCloser{}, closer.Close()
	}
	if errors.Is(err, ErrWouldBlock) {
		return nil, nil, r.recordMiss().addPebbleRow(row)
	}
	return value, closer, err
}

// seekRow is like Pebble's Get, but never waits for a block that another goroutine is reading. It
// is slower, because it searches all levels.
func seekRow(r pebble.Reader, row []byte) (value []byte, closer io.Closer, err error) {
	it, err := r.NewIterWithContext(nowait.Context(), nil)
	if err != nil {
		return nil, nil, err
	}
	if err = pebble.ErrNotFound; it.SeekPrefixGE(row) {
		if value, err = it.ValueAndErr(); err == nil {
			return value, it, nil
		}
	}
	if failed := it.Close(); failed != nil {
		err = failed
	}
	return nil, nil, err
}

// recordTableReads is called after a call into Pebble, with the count of reads before it.
func (r *stateReader) recordTableReads(before uint64) {
	r.readTables = r.readTables || engineOf(r.s).files.Reads() != before
}

// recordMiss returns the Miss to which a read adds what it could not read.
func (r *stateReader) recordMiss() *Miss {
	if r.miss == nil {
		r.miss = &Miss{s: r.s}
		r.s.misses.Add(1)
	}
	return r.miss
}

// ReadTables reports whether any read since the last call needed a block that was not in the block
// cache. It is an estimate: the concurrent read of another goroutine can also make it true.
func (r *stateReader) ReadTables() (read bool) {
	read, r.readTables = r.readTables, false
	return read
}

// endNonblocking makes reads blocking again and returns their Miss, or nil.
func (r *stateReader) endNonblocking() *Miss {
	m := r.miss
	r.nonblocking, r.miss = false, nil
	return m
}
