package kv

import (
	"errors"
	"time"

	"repld/internal/base/striped"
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
	v.stripe = striped.Here()
	v.err = s.acquireOn(v.stripe)
	v.BeginReads()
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

// mappingChanged reports whether the database mapping has changed since selectedKeyspace. If so,
// the read must be retried.
func (v *ReadView) mappingChanged() bool { return v.snap == nil && v.s.mapping.Load() != v.mapping }

// Pin takes a Pebble snapshot, so that all later reads see the same state. Commands that read
// several keys use it.
func (v *ReadView) Pin() error {
	if v.err != nil || v.snap != nil {
		return v.err
	}
	v.snapVersion = v.s.changes.version()
	if err := v.drainBuffer(); err != nil {
		return err
	}
	_ = v.s.openWithEmptyRanges(func(empty emptyranges.View) error { // neither function fails
		v.snap, v.snapEmpty = engineOf(v.s).db.NewSnapshot(), empty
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
func (v *ReadView) Lookup(key []byte) (Entry, bool, error) { return v.lookupLive(key, withValue) }

// Exists implements View.
func (v *ReadView) Exists(key []byte) (bool, error) {
	_, ok, err := v.lookupLive(key, withoutValue)
	return ok, err
}

// lookupLive returns the entry of a key in the selected database, unless it has expired.
func (v *ReadView) lookupLive(key []byte, part lookupPart) (Entry, bool, error) {
	for {
		in, err := v.selectedKeyspace()
		if err != nil {
			return Entry{}, false, err
		}
		v.key = layout.AppendKeyRow(v.key[:0], in, key)
		e, ok, err := v.lookup(v.key, &v.value, part)
		v.validate(v.key)
		switch {
		case err == nil && v.mappingChanged():
		case !ok || v.renewals.expired(key, &e, v.nowMs):
			return Entry{}, false, err
		default:
			if part == withValue {
				v.s.recency.Load().Touch(v.key)
			}
			return e, true, nil
		}
	}
}

// Len implements View.
func (v *ReadView) Len() (int64, error) {
	in, err := v.selectedKeyspace()
	switch {
	case err != nil:
		return 0, err
	case v.snap != nil:
		v.validateAll()
		return readKeyCount(&v.stateReader, in)
	}
	n := v.s.keys[in].Load()
	v.validateAll()
	if v.mappingChanged() {
		return v.Len()
	}
	return n, nil
}

// Iter implements View. It sees one state, pinned or not.
func (v *ReadView) Iter(o RangeOptions) (Iterator, error) {
	in, err := v.selectedKeyspace()
	if err == nil && v.snap == nil {
		err = v.drainBuffer()
	}
	if err != nil {
		return nil, err
	}
	it, err := newBaseIter(&v.stateReader, in, o, v.nowMs)
	if err != nil {
		return nil, err
	}
	if v.validateAll(); v.mappingChanged() {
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
	v.reserve = nil
	v.WatchEffort(nil)
	var err error
	if v.snap != nil {
		err = v.snap.Close()
		v.snap = nil
	}
	if v.err == nil {
		v.s.refs.Release(v.stripe)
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
