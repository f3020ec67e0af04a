package group

import (
	"context"
	"errors"
	"time"

	"repld/internal/kv"
	"repld/internal/redis/backend"
)

// Importer loads data into the group: from Redis (package migrate), or from another cluster
// (package reshard).
type Importer interface {
	// Run is the importer's task. It returns when ctx ends.
	Run(ctx context.Context) error
	// OnPromoted is called before the sequencer admits a record of a new epoch.
	OnPromoted()
	// ExpirySuspended reports whether expired keys must be left in place.
	ExpirySuspended() bool
	// Loading reports, on the active, whether the state holds an incomplete import.
	Loading() bool
	// Closed returns why a reshard keeps clients from the group, or "".
	Closed() string
	// HasPartialImport reports, on any node, whether state holds an incomplete import.
	HasPartialImport(state kv.Settings) (bool, error)
}

// A client never reads an incomplete import (R24). An import can begin while a view is open, so an
// unpinned view checks after each lookup of a key, and a pinned view checks its snapshot once.

// importCheck is the result of a view's last check. It is kept while the view is in its pool.
type importCheck struct {
	store   *kv.Store
	changes uint64 // ReadView.ChangeCounter before the check
	err     error
}

// refusePartialImport returns -LOADING for a state that holds an incomplete import.
func (b *Backend) refusePartialImport(state *kv.ReadView) error {
	partial, err := b.importer.HasPartialImport(state)
	if err == nil && partial {
		return backend.LoadingError()
	}
	return err
}

// checkImport returns readErr, or else -LOADING if the view sees an incomplete import.
func (v *View) checkImport(readErr error) error {
	switch {
	case readErr != nil:
		return readErr
	case v.pinned:
		return v.checked.err
	case !v.b.self.Active():
		return v.checkImportMark()
	case v.b.importer.Loading():
		return backend.LoadingError()
	}
	return nil
}

// checkImportMark reads the import mark, unless the state has not changed since the last check.
func (v *View) checkImportMark() error {
	changes := v.ChangeCounter()
	if changes%2 != 0 || changes != v.checked.changes || v.store != v.checked.store {
		other := v.store.View(time.Time{}) // the caller may still use the buffers of v
		err := v.b.refusePartialImport(other)
		if closeErr := other.Close(); closeErr != nil {
			err = errors.Join(err, closeErr)
		}
		v.checked = importCheck{store: v.store, changes: changes, err: err}
	}
	return v.checked.err
}

// Pin implements [backend.View].
func (v *View) Pin() error {
	if err := v.ReadView.Pin(); err != nil {
		return err
	}
	if !v.pinned {
		v.pinned, v.checked = true, importCheck{err: v.b.refusePartialImport(v.ReadView)}
	}
	return v.checked.err
}

// Get implements [backend.View].
func (v *View) Get(key []byte) (kv.Entry, bool, error) {
	e, ok, err := v.ReadView.Get(key)
	return e, ok, v.checkImport(err)
}

// Lookup implements [backend.View].
func (v *View) Lookup(key []byte) (kv.Entry, bool, error) {
	e, ok, err := v.ReadView.Lookup(key)
	return e, ok, v.checkImport(err)
}

// Exists implements [backend.View].
func (v *View) Exists(key []byte) (bool, error) {
	ok, err := v.ReadView.Exists(key)
	return ok, v.checkImport(err)
}

// Len implements [backend.View].
func (v *View) Len() (int64, error) {
	n, err := v.ReadView.Len()
	return n, v.checkImport(err)
}

// Iter implements [backend.View].
func (v *View) Iter(o kv.RangeOptions) (kv.Iterator, error) {
	it, err := v.ReadView.Iter(o)
	if err != nil {
		return nil, err
	}
	if err := v.checkImport(nil); err != nil {
		return nil, errors.Join(err, it.Close())
	}
	return it, nil
}
