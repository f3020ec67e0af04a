package standbylease

import (
	"encoding/binary"
	"time"

	"repld/failover"
	"repld/internal/group/standbylease/rule"
	"repld/internal/kv"
	"repld/internal/kv/layout"
	"repld/internal/redis/backend"
)

// maxKeys is the most lookups of a command that is answered locally. It bounds a view's memory.
const maxKeys = 1 << 14

// view implements [backend.LeasedView]. Rows of a collection need no check of their own, because a
// command finds them through their key.
type view struct {
	backend.View
	h      *Holder
	s      *stream
	read   rule.Read
	opened failover.Mono
	keys   []uint64 // hashes of the keys that were looked up since Confirm
	failed bool     // stays set, because a command may ignore an error
}

// View implements [backend.StandbyLease].
func (h *Holder) View() (backend.LeasedView, bool) {
	h.o.Quiescence.Wake()
	s := h.stream.Load()
	if s == nil || h.o.Obstacle() != "" {
		return nil, false
	}
	// No key has expired at that time, so this node's clock decides nothing.
	state, applied, err := h.o.OpenView(time.UnixMilli(1))
	if err != nil {
		return nil, false
	}
	now := h.o.Clock()
	read, valid := s.Begin(h.o.Epoch(), applied, now)
	if !valid {
		_ = state.Close() // it holds no snapshot
		return nil, false
	}
	if h.idleIntervals.Load() != 0 {
		h.idleIntervals.Store(0)
	}
	v, _ := h.views.Get().(*view)
	if v == nil {
		v = new(view)
	}
	*v = view{View: state, h: h, s: s, read: read, opened: now, keys: v.keys}
	return v, true
}

// Close implements [backend.View].
func (v *view) Close() error {
	err := v.View.Close()
	h := v.h
	*v = view{keys: v.keys[:0]}
	h.views.Put(v)
	return err
}

// Confirm implements [backend.LeasedView].
func (v *view) Confirm() bool {
	settled := v.read.Settled()
	for _, key := range v.keys {
		settled = settled && v.read.KeySettled(key)
	}
	v.keys = v.keys[:0]
	if !settled {
		v.h.renewSoon() // only a grant tells what the active has applied
	}
	return settled && !v.failed
}

func (v *view) fail() error {
	v.failed = true
	return backend.ErrNeedsActive
}

// Lookup implements [backend.View].
func (v *view) Lookup(key []byte) (kv.Entry, bool, error) {
	if v.failed || len(v.keys) == maxKeys {
		return kv.Entry{}, false, v.fail()
	}
	hash := v.h.hash(key)
	v.keys = append(v.keys, hash)
	if !v.read.Settled() || !v.read.KeySettled(hash) { // spares the work; Confirm decides
		return kv.Entry{}, false, v.fail()
	}
	e, ok, err := v.View.Lookup(key)
	if ok && !(v.read.Outlives(e.ExpireAt) && v.read.Outlives(e.FieldExpireAt)) {
		return kv.Entry{}, false, v.fail()
	}
	return e, ok, err
}

// Get implements [backend.View].
func (v *view) Get(key []byte) (kv.Entry, bool, error) {
	e, ok, err := v.Lookup(key)
	if ok && e.Type == kv.TypeLargeString {
		return v.View.Get(key)
	}
	return e, ok, err
}

// Exists implements [backend.View].
func (v *view) Exists(key []byte) (bool, error) {
	_, ok, err := v.Lookup(key)
	return ok, err
}

// Len implements [backend.View].
func (v *view) Len() (int64, error) { return 0, v.fail() }

// Iter implements [backend.View].
func (v *view) Iter(kv.RangeOptions) (kv.Iterator, error) { return nil, v.fail() }

// LinearizeExpiry implements [backend.View]. The horizon of the lease does that here.
func (v *view) LinearizeExpiry() {}

// Script implements [backend.View]. A script that the state lacks may be in the active's cache.
func (v *view) Script(sha [layout.SHABytes]byte) ([]byte, bool, error) {
	source, ok, err := v.View.Script(sha)
	if !ok && err == nil {
		err = v.fail()
	}
	return source, ok, err
}

// scriptRefresh is how often a script runs on the active although it could run here.
const scriptRefresh = failover.Mono(10 * time.Second)

// UseScript implements [backend.View]. It forwards a script's first use in each period and after
// each barrier, such as SCRIPT FLUSH. The active then knows the script if an EVALSHA is forwarded,
// and does not evict it as unused.
func (v *view) UseScript(sha [layout.SHABytes]byte) {
	use := binary.LittleEndian.Uint64(sha[2:]) + uint64(v.s.Barrier()) + uint64(v.opened/scriptRefresh)
	first, second := &v.s.scripts[sha[0]], &v.s.scripts[sha[1]]
	if first.Load() != use && second.Load() != use {
		first.Store(use)
		second.Store(use)
		v.failed = true
	}
}
