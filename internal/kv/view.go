package kv

import (
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"repld/internal/base/bulk"
	"repld/internal/kv/layout"
	"repld/wal"
)

// ReadView reads committed, applied state. Each read sees the newest state unless the view is pinned. It is for one
// goroutine at a time and must be closed, once; views are pooled.
type ReadView struct {
	s     *Store
	err   error // why the view cannot read
	now   time.Time
	nowMs int64
	snap  *pebble.Snapshot
	open  bool
	db    int            // the database that keys are looked for in
	at    *layout.Places // of databases, for the current read; for all once the view is pinned
	key   []byte         // the row key of the current read
	value []byte         // what Get has returned last
	row   []byte         // what Row has returned last

	renewals renewals      // not applied when the view was opened
	scripts  *wal.Position // see ScriptsVersion
}

// View returns a view at time now. It costs no snapshot. On a closed or failed store its methods return the reason.
func (s *Store) View(now time.Time) *ReadView {
	v := s.views.Get().(*ReadView)
	v.now, v.nowMs = now, now.UnixMilli()
	v.err = s.enter()
	v.open, v.db = true, 0
	v.renewals, v.scripts = nil, s.scripts.Load()
	return v
}

// Use implements View.
func (v *ReadView) Use(db int) (was int) {
	was, v.db = v.db, db
	return was
}

// locate begins a read: it finds the space of the database. What is read may be another database's if moved says so afterwards.
func (v *ReadView) locate() (layout.Space, error) {
	if v.err != nil {
		return 0, v.err
	}
	if v.snap == nil {
		if v.at = v.s.places.Load(); v.at == nil {
			var err error
			if v.at, err = v.s.placesNow(); err != nil {
				return 0, err
			}
		}
	}
	return v.at[v.db], nil
}

// moved reports whether the places of databases have changed since locate: then the read begins anew.
func (v *ReadView) moved() bool { return v.snap == nil && v.s.places.Load() != v.at }

// Pin makes all that follows see one state: for commands that read several keys. It costs a Pebble snapshot.
func (v *ReadView) Pin() error {
	if v.err != nil || v.snap != nil {
		return v.err
	}
	if err := v.s.settle(); err != nil {
		return err
	}
	snap := v.s.db.NewSnapshot()
	at, err := readPlaces(snap)
	if err != nil {
		return errors.Join(err, snap.Close())
	}
	v.snap, v.at = snap, &at
	return nil
}

// Changes is another number after anything has become visible, and odd while something does: reads between two looks at the same even number saw one state. That costs less than Pin.
func (v *ReadView) Changes() uint64 {
	if v.err != nil || v.snap != nil {
		return 0
	}
	return v.s.changes.Load()
}

func (v *ReadView) reader() pebble.Reader {
	if v.snap != nil {
		return v.snap
	}
	return v.s.db
}

// Now implements View.
func (v *ReadView) Now() time.Time { return v.now }

// Get implements View.
func (v *ReadView) Get(key []byte) (Entry, bool, error) {
	e, ok, err := v.Look(key)
	if ok && e.Type == TypeLong {
		return v.long(key, e)
	}
	return e, ok, err
}

// Look implements View.
func (v *ReadView) Look(key []byte) (Entry, bool, error) {
	if at := v.s.places.Load(); at != nil && v.err == nil && v.snap == nil {
		if e, known := v.s.reads.Get(at[v.db], key, v.value[:0]); known && v.s.places.Load() == at {
			return v.found(key, e)
		}
	}
	return v.search(key)
}

// search is Look for a key that the cache does not have.
func (v *ReadView) search(key []byte) (Entry, bool, error) {
	in, err := v.locate()
	switch {
	case err != nil:
		return Entry{}, false, err
	case v.snap != nil:
		return v.get(in, key)
	}
	version := v.s.reads.Now()
	e, ok, err := v.get(in, key)
	if v.moved() {
		return v.search(key)
	}
	if ok && err == nil {
		v.s.reads.Put(in, key, e, version)
	}
	return e, ok, err
}

// get is Look from Pebble.
func (v *ReadView) get(in layout.Space, key []byte) (Entry, bool, error) {
	e, closer, err := v.lookup(in, key)
	if closer == nil {
		return Entry{}, false, err
	}
	e.Value = bulk.Append(v.value[:0], e.Value) // it may lie there already, behind its head
	if err := closeRead(closer); err != nil {
		return Entry{}, false, err
	}
	return v.found(key, e)
}

// found returns e, whose value lies in the view's buffer, unless it has expired.
func (v *ReadView) found(key []byte, e Entry) (Entry, bool, error) {
	v.value = e.Value
	if v.renewals.expired(key, &e, v.nowMs) {
		return Entry{}, false, nil
	}
	e.Value = e.Value[:len(e.Value):len(e.Value)]
	return e, true, nil
}

// Exists implements View.
func (v *ReadView) Exists(key []byte) (bool, error) {
	in, err := v.locate()
	if err != nil {
		return false, err
	}
	e, closer, err := v.lookup(in, key)
	if closer != nil {
		err = closeRead(closer)
	}
	if err == nil && v.moved() {
		return v.Exists(key)
	}
	return closer != nil && !v.renewals.expired(key, &e, v.nowMs), err
}

// lookup returns a nil closer when there is nothing to return; otherwise the entry is valid until it is closed.
func (v *ReadView) lookup(in layout.Space, key []byte) (Entry, io.Closer, error) {
	v.key = layout.AppendKeyRow(v.key[:0], in, key)
	if v.snap == nil {
		return v.s.newest(v.key, &v.value)
	}
	return getMeta(v.snap, v.key)
}

// newest reads a meta row as it is visible now: getMeta, but the entry may lie in fresh.
func (s *Store) newest(row []byte, fresh *[]byte) (Entry, io.Closer, error) {
	value, present, known := s.staged.get(row, (*fresh)[:0])
	if *fresh = value; !known {
		s.compactions.Read(1)
		return getMeta(s.db, row)
	}
	if !present {
		return Entry{}, nil, nil
	}
	e, err := layout.DecodeMeta(value)
	if err != nil {
		return Entry{}, nil, fmt.Errorf("read key %q: %w", row[1:], err)
	}
	return e, nothing{}, nil
}

// nothing is to be closed.
type nothing struct{}

// Close implements io.Closer.
func (nothing) Close() error { return nil }

// getMeta reads a meta row; the closer is nil when there is none.
func getMeta(r pebble.Reader, row []byte) (Entry, io.Closer, error) {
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
	in, err := v.locate()
	switch {
	case err != nil:
		return 0, err
	case v.snap != nil:
		return readCount(v.snap, in)
	}
	n := v.s.keys[in].Load()
	if v.moved() {
		return v.Len()
	}
	return n, nil
}

// Iter implements View. It sees one state, pinned or not.
func (v *ReadView) Iter(o RangeOptions) (Iterator, error) {
	in, err := v.locate()
	if err == nil && v.snap == nil {
		err = v.s.settle()
	}
	if err != nil {
		return nil, err
	}
	it, err := newBaseIter(v.s, v.reader(), in, o, v.nowMs)
	if err != nil {
		return nil, err
	}
	if v.moved() {
		if err := it.Close(); err != nil {
			return nil, err
		}
		return v.Iter(o)
	}
	it.renewals = v.renewals
	return it, nil
}

// Close returns the view to its pool. It must be called exactly once: afterwards the view is another reader's.
func (v *ReadView) Close() error {
	if !v.open {
		return nil
	}
	v.open = false
	var err error
	if v.snap != nil {
		err = v.snap.Close()
		v.snap = nil
	}
	if v.err == nil {
		v.s.gate.leave()
	}
	v.err = ErrClosed
	if cap(v.value) > keepValue {
		v.value = nil
	}
	if cap(v.row) > keepValue {
		v.row = nil
	}
	v.s.views.Put(v)
	return err
}

// keepValue is the largest value buffer that waits in a pool.
const keepValue = 1 << 20
