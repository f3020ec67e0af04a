package kv

import (
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"repld/internal/base/largevalue"
	"repld/internal/kv/emptyranges"
	"repld/internal/kv/layout"
)

// ReadView reads committed, applied state. Each read sees the latest state unless the view is
// pinned. A view is not safe for concurrent use. It must be closed exactly once, because views are
// pooled.
type ReadView struct {
	stateReader
	err     error // why the view cannot read
	now     time.Time
	nowMs   int64
	open    bool
	db      int               // the selected database
	mapping *layout.DBMapping // mapping for the current read; fixed once the view is pinned
	key     []byte            // the row key of the current read
	value   []byte            // the value that Get returned last
	row     []byte            // the value that Row returned last

	renewals ttlRenewals // not applied when the view was opened
	scripts  *ScriptsVersion
}

// View returns a view at time now, without taking a snapshot. If the store is closed or has failed,
// the view's methods return that error.
func (s *Store) View(now time.Time) *ReadView {
	v := s.views.Get().(*ReadView)
	v.now, v.nowMs = now, now.UnixMilli()
	v.err = s.acquire()
	v.open, v.db = true, 0
	v.renewals, v.scripts = nil, s.scripts.Load()
	return v
}

// SelectDB implements View.
func (v *ReadView) SelectDB(db int) (was int) {
	was, v.db = v.db, db
	return was
}

// selectedKeyspace returns the keyspace of the selected database. The caller must check
// mappingChanged after reading, because the keyspace may belong to another database by then.
func (v *ReadView) selectedKeyspace() (layout.KeyspaceID, error) {
	if v.err != nil {
		return 0, v.err
	}
	if v.snap == nil {
		if v.mapping = v.s.mapping.Load(); v.mapping == nil {
			var err error
			if v.mapping, err = v.s.currentMapping(); err != nil {
				return 0, err
			}
		}
	}
	return v.mapping[v.db], nil
}

// mappingChanged reports whether the database mapping has changed since locate. If so, the read
// must be retried.
func (v *ReadView) mappingChanged() bool { return v.snap == nil && v.s.mapping.Load() != v.mapping }

// Pin takes a Pebble snapshot, so that all later reads see the same state. Commands that read
// several keys use it.
func (v *ReadView) Pin() error {
	if v.err != nil || v.snap != nil {
		return v.err
	}
	if err := v.s.drainBuffer(); err != nil {
		return err
	}
	_ = v.s.openWithEmptyRanges(func(empty emptyranges.View) error { // neither function fails
		v.snap, v.snapEmpty = v.s.db.NewSnapshot(), empty
		return nil
	}, func() error { return v.snap.Close() })
	at, err := readDBMapping(&v.stateReader)
	if err != nil {
		err = errors.Join(err, v.snap.Close())
		v.snap = nil
		return err
	}
	v.mapping = &at
	return nil
}

// ChangeCounter returns a sequence counter that increases with every commit and is odd during one.
// Reads between two calls that return the same even number saw the same state. This is cheaper than
// Pin.
func (v *ReadView) ChangeCounter() uint64 {
	if v.err != nil || v.snap != nil {
		return 0
	}
	return v.s.changes.Load()
}

// Now implements View.
func (v *ReadView) Now() time.Time { return v.now }

// Get implements View.
func (v *ReadView) Get(key []byte) (Entry, bool, error) {
	e, ok, err := v.Lookup(key)
	if ok && e.Type == TypeLargeString {
		return v.readLargeString(key)
	}
	return e, ok, err
}

// Lookup implements View.
func (v *ReadView) Lookup(key []byte) (Entry, bool, error) {
	if at := v.s.mapping.Load(); at != nil && v.err == nil && v.snap == nil {
		if e, known := v.s.readCache.Get(at[v.db], key, v.value[:0]); known && v.s.mapping.Load() == at {
			return v.unlessExpired(key, e)
		}
	}
	return v.lookupUncached(key)
}

// lookupUncached implements Lookup after a cache miss.
func (v *ReadView) lookupUncached(key []byte) (Entry, bool, error) {
	in, err := v.selectedKeyspace()
	switch {
	case err != nil:
		return Entry{}, false, err
	case v.snap != nil:
		return v.get(in, key)
	}
	version := v.s.readCache.Version()
	e, ok, err := v.get(in, key)
	if v.mappingChanged() {
		return v.lookupUncached(key)
	}
	if ok && err == nil {
		v.s.readCache.Put(in, key, e, version)
	}
	return e, ok, err
}

// get reads a key without using the read cache.
func (v *ReadView) get(in layout.KeyspaceID, key []byte) (Entry, bool, error) {
	e, closer, err := v.readMeta(in, key)
	if closer == nil {
		return Entry{}, false, err
	}
	// The value may already be in this buffer, after its header.
	e.Value = largevalue.Append(v.value[:0], e.Value)
	if err := closeRead(closer); err != nil {
		return Entry{}, false, err
	}
	return v.unlessExpired(key, e)
}

// unlessExpired returns e unless it has expired. e.Value must point into the view's buffer.
func (v *ReadView) unlessExpired(key []byte, e Entry) (Entry, bool, error) {
	v.value = e.Value
	if v.renewals.expired(key, &e, v.nowMs) {
		return Entry{}, false, nil
	}
	e.Value = e.Value[:len(e.Value):len(e.Value)]
	return e, true, nil
}

// Exists implements View.
func (v *ReadView) Exists(key []byte) (bool, error) {
	in, err := v.selectedKeyspace()
	if err != nil {
		return false, err
	}
	e, closer, err := v.readMeta(in, key)
	if closer != nil {
		err = closeRead(closer)
	}
	if err == nil && v.mappingChanged() {
		return v.Exists(key)
	}
	return closer != nil && !v.renewals.expired(key, &e, v.nowMs), err
}

// readMeta reads the meta row of key. The closer is nil if there is no entry; otherwise the entry
// is valid until it is closed.
func (v *ReadView) readMeta(in layout.KeyspaceID, key []byte) (Entry, io.Closer, error) {
	v.key = layout.AppendKeyRow(v.key[:0], in, key)
	if v.snap == nil {
		return v.latestMeta(v.key, &v.value)
	}
	return getMeta(&v.stateReader, v.key)
}

// latestMeta is like getMeta, but checks the write buffer first. The entry may then point into
// *buf.
func (r *stateReader) latestMeta(row []byte, buf *[]byte) (Entry, io.Closer, error) {
	value, present, known := r.s.buffer.get(row, (*buf)[:0])
	if *buf = value; !known {
		if r.s.keyFilter.DefinitelyAbsent(row) {
			return Entry{}, nil, nil
		}
		e, closer, err := getMeta(r, row)
		if closer == nil && err == nil {
			r.s.recordFalsePositive()
		}
		return e, closer, err
	}
	if !present {
		return Entry{}, nil, nil
	}
	e, err := layout.DecodeMeta(value)
	if err != nil {
		return Entry{}, nil, fmt.Errorf("read key %q: %w", row[1:], err)
	}
	return e, nopCloser{}, nil
}

// nopCloser is an io.Closer that does nothing.
type nopCloser struct{}

// Close implements io.Closer.
func (nopCloser) Close() error { return nil }

// getMeta reads a meta row; the closer is nil when there is none.
func getMeta(r pointReader, row []byte) (Entry, io.Closer, error) {
	b, closer, err := r.Get(row)
	if err != nil {
		if errors.Is(err, pebble.ErrNotFound) {
			return Entry{}, nil, nil
		}
		return Entry{}, nil, readError("read key", err)
	}
	e, err := layout.DecodeMeta(b)
	if err != nil {
		return Entry{}, nil, errors.Join(fmt.Errorf("read key %q: %w", row[1:], err), closer.Close())
	}
	return e, closer, nil
}

func closeRead(c io.Closer) error {
	if err := c.Close(); err != nil {
		return readError("read key", err)
	}
	return nil
}

// Len implements View.
func (v *ReadView) Len() (int64, error) {
	in, err := v.selectedKeyspace()
	switch {
	case err != nil:
		return 0, err
	case v.snap != nil:
		return readKeyCount(&v.stateReader, in)
	}
	n := v.s.keys[in].Load()
	if v.mappingChanged() {
		return v.Len()
	}
	return n, nil
}

// Iter implements View. It sees one state, pinned or not.
func (v *ReadView) Iter(o RangeOptions) (Iterator, error) {
	in, err := v.selectedKeyspace()
	if err == nil && v.snap == nil {
		err = v.s.drainBuffer()
	}
	if err != nil {
		return nil, err
	}
	it, err := newBaseIter(&v.stateReader, in, o, v.nowMs)
	if err != nil {
		return nil, err
	}
	if v.mappingChanged() {
		if err := it.Close(); err != nil {
			return nil, err
		}
		return v.Iter(o)
	}
	it.renewals = v.renewals
	return it, nil
}

// Close returns the view to its pool. It must be called exactly once, because another reader may
// then reuse the view.
func (v *ReadView) Close() error {
	if !v.open {
		return nil
	}
	v.open, v.nonblocking, v.readTables, v.miss = false, false, false, nil
	var err error
	if v.snap != nil {
		err = v.snap.Close()
		v.snap = nil
	}
	if v.err == nil {
		v.s.refs.release()
	}
	v.err = ErrClosed
	if cap(v.value) > maxRetainedValue {
		v.value = nil
	}
	if cap(v.row) > maxRetainedValue {
		v.row = nil
	}
	v.s.views.Put(v)
	return err
}

// maxRetainedValue is the size of the largest value buffer that is kept for reuse.
const maxRetainedValue = 1 << 20
