package group

import (
	"errors"
	"time"

	"repld/internal/kv"
	"repld/internal/migrate"
	"repld/internal/redis/backend"
)

// A client never reads an incomplete import (R24). An import can begin while a view is open, so an
// unpinned view checks after each lookup of a key, and a pinned view checks its snapshot once.

// importCheck is the result of a view's last check. It is kept while the view is in its pool.
type importCheck struct {
	store   *kv.Store
	changes uint64 // ReadView.Changes before the check
	err     error
}

// refusePartial returns -LOADING for a state that holds an incomplete import.
func refusePartial(state migrate.Settings) error {
	partial, err := migrate.Partial(state)
	if err == nil && partial {
		return backend.Loading()
	}
	return err
}

// checkImport returns readErr, or else -LOADING if the view sees an incomplete import.
func (v *readView) checkImport(readErr error) error {
	switch {
	case readErr != nil:
		return readErr
	case v.pinned:
		return v.checked.err
	case !v.b.Active():
		return v.checkStandby()
	case v.b.Importer.Loading():
		return backend.Loading()
	}
	return nil
}

// checkStandby reads the import mark, unless the state has not changed since the last check.
func (v *readView) checkStandby() error {
	changes := v.Changes()
	if changes%2 != 0 || changes != v.checked.changes || v.store != v.checked.store {
		other := v.store.View(time.Time{}) // the caller may still use the buffers of v
		err := refusePartial(other)
		if closeErr := other.Close(); closeErr != nil {
			err = errors.Join(err, closeErr)
		}
		v.checked = importCheck{store: v.store, changes: changes, err: err}
	}
	return v.checked.err
}

// Pin implements backend.View.
func (v *readView) Pin() error {
	if err := v.ReadView.Pin(); err != nil {
		return err
	}
	if !v.pinned {
		v.pinned, v.checked = true, importCheck{err: refusePartial(v.ReadView)}
	}
	return v.checked.err
}

// Get implements backend.View.
func (v *readView) Get(key []byte) (kv.Entry, bool, error) {
	e, ok, err := v.ReadView.Get(key)
	return e, ok, v.checkImport(err)
}

// Lookup implements backend.View.
func (v *readView) Lookup(key []byte) (kv.Entry, bool, error) {
	e, ok, err := v.ReadView.Lookup(key)
	return e, ok, v.checkImport(err)
}

// Exists implements backend.View.
func (v *readView) Exists(key []byte) (bool, error) {
	ok, err := v.ReadView.Exists(key)
	return ok, v.checkImport(err)
}

// Len implements backend.View.
func (v *readView) Len() (int64, error) {
	n, err := v.ReadView.Len()
	return n, v.checkImport(err)
}

// Iter implements backend.View.
func (v *readView) Iter(o kv.RangeOptions) (kv.Iterator, error) {
	it, err := v.ReadView.Iter(o)
	if err != nil {
		return nil, err
	}
	if err := v.checkImport(nil); err != nil {
		return nil, errors.Join(err, it.Close())
	}
	return it, nil
}
