package failover

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"

	"repld/wal"
)

// Fence enforces R3 on this node: an epoch is persisted before any request is answered in it, and
// nothing is accepted from a lower epoch. It is safe for concurrent use, and reads never wait for
// the disk.
type Fence struct {
	state atomic.Pointer[State] // persisted; replaced under mu, never changed in place
	// failed is the state file's error. Once it is set, every update fails with it (R10).
	failed atomic.Pointer[error]

	mu struct {
		sync.Mutex
		slots  *StateFile
		onRise []func(wal.Epoch, string)
	}
}

// NewFence returns a fence backed by slots, and takes ownership of slots.
func NewFence(slots *StateFile) *Fence {
	f := &Fence{}
	f.mu.slots = slots
	s := slots.State()
	f.state.Store(&s)
	return f
}

// State returns the persisted state. The caller must not modify it.
func (f *Fence) State() State { return *f.state.Load() }

// Epoch returns the highest epoch persisted, 0 on a blank node.
func (f *Fence) Epoch() wal.Epoch { return f.state.Load().Epoch() }

// Holder returns the holder of Epoch, which is the only node whose frames this node accepts.
func (f *Fence) Holder() string { return f.state.Load().Holder() }

// OnRise registers fn to be called, in order, after each epoch increase is persisted and before
// Observe or Grant returns. fn may read the fence, but must not block or call Observe, Grant,
// SetVoter or OnRise.
func (f *Fence) OnRise(fn func(epoch wal.Epoch, holder string)) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.mu.onRise = append(f.mu.onRise, fn)
}

// Observe records that holder claims epoch e with the given sync set, which is zero if unknown. A
// higher epoch, or a newer sync set of the same epoch, is durable when Observe returns. The error
// is a *StaleEpochError if e is below the persisted epoch, a *ConflictError if another node holds
// e, and ErrFailed after a storage failure. Observe is called for every frame and is cheap when
// nothing has changed.
func (f *Fence) Observe(e wal.Epoch, holder string, sync wal.SyncSet) error {
	if err := f.failed.Load(); err != nil {
		return *err
	}
	if s := f.state.Load(); s.Epoch() == e && s.Holder() == holder && sync.Version <= s.Sync().Version {
		return nil
	}
	return f.raiseEpoch(Tenure{Epoch: e, Holder: holder, Sync: sync})
}

// Accept is like Observe, for a claim made by holder itself, which is serving its log in epoch e
// and has therefore won it (R5). If this node has granted e to a rival that lost, Accept replaces
// the grant, provided that gaveUp reports that the rival will never write in e. That holds for this
// node itself when it is neither candidate nor active, and for a node that has persisted another
// holder of e, which is irreversible. The errors are those of Observe.
func (f *Fence) Accept(e wal.Epoch, holder string, gaveUp func(rival string) bool, sync wal.SyncSet) error {
	err := f.Observe(e, holder, sync)
	var conflict *ConflictError
	if !errors.As(err, &conflict) || !gaveUp(conflict.Holder) || sync.Version == 0 {
		return err
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	cur := f.state.Load()
	if cur.Epoch() != e || cur.Holder() != conflict.Holder {
		return err // the epoch has changed concurrently
	}
	t := Tenure{Epoch: e, Holder: holder, Sync: sync}
	if err := checkTenure(t); err != nil {
		return err
	}
	return f.persistLocked(cur.withTenure(t))
}

// Grant durably grants epoch e to candidate, which will write under the sync set next. Afterwards
// this node grants e to no other node and accepts nothing from a lower epoch. Repeating a grant is
// safe. The errors are those of Observe.
//
// The caller must read the position that it reports to the candidate after Grant returns. It must
// check appends of lower epochs against the fence under the lock that orders them with that read.
func (f *Fence) Grant(e wal.Epoch, candidate string, next wal.SyncSet) error {
	if next.Version == 0 {
		return fmt.Errorf("grant epoch %d to %s: %w: sync set without a version", e, candidate, ErrInvalid)
	}
	if err := f.failed.Load(); err != nil {
		return *err
	}
	return f.raiseEpoch(Tenure{Epoch: e, Holder: candidate, Sync: next})
}

// SetVoter persists whether this node's log counts in promotions and its acks in commits (R11).
func (f *Fence) SetVoter(v bool) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	next := f.State()
	if next.Voter == v && f.failed.Load() == nil {
		return nil
	}
	next.Voter = v
	return f.persistLocked(next)
}

// Voter returns the value that SetVoter persisted.
func (f *Fence) Voter() bool { return f.state.Load().Voter }

// Close closes the state file. The fence can still be read.
func (f *Fence) Close() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	closed := error(ErrFailed)
	f.failed.CompareAndSwap(nil, &closed)
	return f.mu.slots.Close()
}

func (f *Fence) raiseEpoch(t Tenure) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	cur := f.state.Load()
	if t.Epoch < cur.Epoch() {
		return &StaleEpochError{Seen: t.Epoch, Epoch: cur.Epoch(), Holder: cur.Holder()}
	}
	if t.Epoch == cur.Epoch() {
		if t.Holder != cur.Holder() {
			return &ConflictError{Epoch: t.Epoch, Holder: cur.Holder(), Other: t.Holder}
		}
		if t.Sync.Version <= cur.Sync().Version {
			return nil
		}
	}
	if err := checkTenure(t); err != nil {
		return err
	}
	if err := f.persistLocked(cur.withTenure(t)); err != nil {
		return err
	}
	if t.Epoch > cur.Epoch() {
		for _, fn := range f.mu.onRise {
			fn(t.Epoch, t.Holder)
		}
	}
	return nil
}

func (f *Fence) persistLocked(next State) error {
	stored, err := f.mu.slots.Write(next)
	if err != nil {
		if errors.Is(err, ErrFailed) {
			f.failed.Store(&err)
		}
		return err
	}
	f.state.Store(&stored)
	return nil
}

func checkTenure(t Tenure) error {
	if t.Holder == "" || t.Sync.K < 0 || t.Sync.K > len(t.Sync.Members) || slices.Contains(t.Sync.Members, "") {
		return fmt.Errorf("%s: %w", t, ErrInvalid)
	}
	return nil
}
