package store

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"repld/internal/base/durable"
	"repld/internal/base/striped"
	"repld/internal/kv"
	"repld/wal"
)

// errStateClosed is returned to readers while the state is closed or being replaced.
var errStateClosed = errors.New("state is closed")

// ErrBusy means that the state could not be replaced because readers did not finish in time.
var ErrBusy = errors.New("state is still being read")

// IsStateLeftOpen reports whether an error from opening or closing means that the state still holds
// its directory.
func IsStateLeftOpen(err error) bool {
	return errors.Is(err, kv.ErrParked) || errors.Is(err, kv.ErrBusy) || errors.Is(err, ErrBusy)
}

// State is a reference-counted handle to the group's Pebble store, which a snapshot can replace.
// The store is never closed between Acquire and Release. A replacement refuses new users
// immediately and waits a limited time for existing ones (R12).
type State struct {
	options      kv.Options
	drainTimeout time.Duration // how long replacing and closing wait for users
	onReplaced   func()        // called after Replace; may be nil

	current atomic.Pointer[kv.Store] // stays set while the store is closed, for Applied
	users   *striped.Refs            // refuses new ones while the store is closed or being closed
	wrong   atomic.Bool              // see wrongFile

	incomplete   atomic.Bool  // incompleteMarker exists
	removedFiles atomic.Int64 // of states that were replaced

	mu struct {
		sync.Mutex
		store *kv.Store // nil while closed
		left  *kv.Store // a store that refuses new users but is not closed yet
		lacks string    // why there is no state, until a snapshot is installed; "" if there is one
		// closing is canceled when the store refuses new users; nil until Use needs it.
		closing context.Context
		cancel  context.CancelFunc
	}
}

// newState returns a State that is closed.
func newState(o kv.Options, drainTimeout time.Duration) *State {
	s := &State{options: o, drainTimeout: drainTimeout, users: striped.NewRefs()}
	s.users.Close()
	return s
}

// Acquire returns the store. The caller must call Release when it no longer uses the store or
// anything obtained from it.
func (s *State) Acquire() (*kv.Store, error) { return s.AcquireOn(0) }

// Release ends a use that Acquire began.
func (s *State) Release() { s.ReleaseOn(0) }

// AcquireOn is Acquire for concurrent readers, which call ReleaseOn with the same stripe.
func (s *State) AcquireOn(stripe striped.Stripe) (*kv.Store, error) {
	if !s.users.Acquire(stripe) {
		return nil, errStateClosed
	}
	return s.current.Load(), nil
}

// ReleaseOn ends a use that AcquireOn began.
func (s *State) ReleaseOn(stripe striped.Stripe) { s.users.Release(stripe) }

// ErrInterrupted is the cause with which the context of [State.Use] ends.
var ErrInterrupted = errors.New("the state is being replaced or closed")

// Use calls fn with the store, for work that may take longer than a replacement waits. The context
// of fn ends with ErrInterrupted when the store is to be closed.
func (s *State) Use(ctx context.Context, fn func(context.Context, *kv.Store) error) error {
	s.mu.Lock()
	st, err := s.Acquire()
	if err != nil {
		s.mu.Unlock()
		return ErrInterrupted
	}
	if s.mu.closing == nil {
		s.mu.closing, s.mu.cancel = context.WithCancel(context.Background())
	}
	closing := s.mu.closing
	s.mu.Unlock()
	defer s.Release()
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	defer context.AfterFunc(closing, func() { cancel(ErrInterrupted) })()
	return cmp.Or(fn(ctx, st), context.Cause(ctx))
}

// FormatVersion returns the version of the state, or 0 while it is closed.
func (s *State) FormatVersion() int {
	st, err := s.Acquire()
	if err != nil {
		return 0
	}
	defer s.Release()
	return st.FormatVersion()
}

// Applied returns the applied position, without waiting for anything.
func (s *State) Applied() wal.Position {
	if st := s.current.Load(); st != nil {
		return st.Applied()
	}
	return wal.Position{}
}

// drainAndClose refuses new users, waits for existing ones, and closes the store. After ErrBusy, it
// can be called again to keep waiting.
func (s *State) drainAndClose() error {
	s.mu.Lock()
	if s.mu.store != nil {
		s.mu.store, s.mu.left = nil, s.mu.store
	}
	if s.mu.closing != nil {
		s.mu.cancel()
		s.mu.closing = nil
	}
	st := s.mu.left
	s.users.Close()
	s.mu.Unlock()
	if s.users.Wait(s.drainTimeout) > 0 {
		return ErrBusy
	}
	if st == nil {
		return nil
	}
	if err := st.Close(); err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.left = nil
	return nil
}

// install replaces the files of the closed store with the directory incoming, if that exists, which
// also finishes an installation that a crash interrupted. incoming is either complete or absent.
// prepare is called with the position of the new state before the old one is removed.
func (s *State) install(incoming string, prepare func(wal.Position) error) error {
	fs := s.options.FS
	if found, err := durable.Exists(fs, incoming); !found {
		return err
	}
	at, err := kv.ReadPosition(fs, incoming)
	if err != nil {
		return fmt.Errorf("read position of snapshot %s: %w", incoming, err)
	}
	if err := prepare(at); err != nil {
		return err
	}
	if err := s.removeFiles(); err != nil {
		return fmt.Errorf("remove old state: %w", err)
	}
	if err := durable.Rename(fs, incoming, s.options.Dir); err != nil {
		return fmt.Errorf("install snapshot: %w", err)
	}
	return nil
}

// removeFiles removes the directory of the closed store. It counts each file, because a promotion
// may be waiting for the removal of a large state, and needs to see that it advances (R35).
func (s *State) removeFiles() error {
	fs, dir := s.options.FS, s.options.Dir
	names, _ := fs.List(dir) // the last call reports any error but a missing directory
	for _, name := range names {
		if err := fs.RemoveAll(fs.PathJoin(dir, name)); err != nil {
			return err
		}
		s.removedFiles.Add(1)
	}
	return fs.RemoveAll(dir)
}

// open opens the store, or creates an empty one. It deletes the tables that the MANIFEST lacks.
func (s *State) open() error {
	if err := s.loadWrong(); err != nil {
		return err
	}
	st, err := kv.Open(s.options)
	if err != nil {
		return fmt.Errorf("open state %s: %w", s.options.Dir, err)
	}
	s.current.Store(st)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.store, s.mu.lacks = st, ""
	s.users.Reopen()
	return nil
}

// MissingReason returns why this node has no state, or "" if it has one. A node without a state
// keeps its log, but serves no clients and cannot become active.
func (s *State) MissingReason() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.mu.lacks
}

// SetMissing marks the state as missing before it is removed, so that nothing relies on it any
// longer. An empty reason removes the mark.
func (s *State) SetMissing(why string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.lacks = why
}

// cancelClose admits users again after drainAndClose has returned ErrBusy.
func (s *State) cancelClose() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.store, s.mu.left, s.mu.lacks = s.mu.left, nil, ""
	if s.mu.store != nil {
		s.users.Reopen()
	}
}

// Replace closes the store, calls prepare to align the log with the complete snapshot in incoming,
// and opens the snapshot as the new state. After a crash, install can repeat every step: the
// existence of incoming shows that the installation is unfinished.
func (s *State) Replace(incoming string, prepare func(wal.Position) error) error {
	if err := s.drainAndClose(); err != nil {
		return fmt.Errorf("close state: %w", err)
	}
	if err := s.install(incoming, prepare); err != nil {
		return err
	}
	if err := s.open(); err != nil {
		return err
	}
	if s.onReplaced != nil {
		s.onReplaced()
	}
	return nil
}

// Size estimates the number of bytes that a digest of the state reads.
func (s *State) Size() int64 {
	st, err := s.Acquire()
	if err != nil {
		return 0
	}
	defer s.Release()
	m := st.Metrics()
	return max(int64(m.DiskBytes), m.Keys*256) * 4 // files are compressed
}
