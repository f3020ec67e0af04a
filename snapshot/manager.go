package snapshot

import (
	"context"
	"fmt"
	"sync"
	"time"

	"repld/wal"
)

// Manager creates snapshots of one group's state, shares them between senders, and removes them.
type Manager struct {
	o      ManagerOptions
	ctx    context.Context // canceled by Close
	cancel context.CancelFunc
	work   sync.WaitGroup  // running builds
	hashed map[string]File // tables of the newest snapshot by name; owned by the running build

	mu struct {
		sync.Mutex
		err      error // bad options
		kept     []*storedSnapshot
		building *pendingBuild
		changed  chan struct{} // closed and replaced when a snapshot is released or removed
		swept    bool
		closed   bool
	}
}

// storedSnapshot is a snapshot on disk. Manager.mu guards all fields except m.
type storedSnapshot struct {
	m       Manifest
	dir     string
	refs    int
	expires *time.Timer // runs while refs is 0
}

// pendingBuild is a snapshot that is being created. Manager.mu guards all fields except done.
type pendingBuild struct {
	done    chan struct{} // closed when s or err is set
	waiters int           // each gets a reference to s
	pos     wal.LSN       // set once the checkpoint exists
	s       *storedSnapshot
	err     error
}

// NewManager returns a Manager. It does not access the disk until the first Acquire, which also
// reports invalid options.
func NewManager(o ManagerOptions) *Manager {
	o.EnsureDefaults()
	m := &Manager{o: o}
	m.ctx, m.cancel = context.WithCancel(context.Background())
	m.mu.err = o.Validate()
	m.mu.changed = make(chan struct{})
	return m
}

// Acquire returns a recent snapshot, creating one if necessary, which may take as long as reading
// the whole state. If ctx is done first, the work continues for the next caller. The caller must
// release the snapshot.
func (m *Manager) Acquire(ctx context.Context) (*Snapshot, error) { return m.AcquireID(ctx, "", 0) }

// AcquireID is like Acquire, for a receiver that resumes a transfer. It returns the snapshot with
// the given id, regardless of its age, if that still exists and is usable; otherwise it returns a
// recent one. The result is never older than LSN from, unless it was already being created.
func (m *Manager) AcquireID(ctx context.Context, id string, from wal.LSN) (*Snapshot, error) {
	return m.acquire(ctx, func() *storedSnapshot { return m.chooseLocked(id, max(from, m.o.LogStart())) })
}

// AcquireNew is like Acquire, but never returns an existing snapshot. It may return one that was
// already being created.
func (m *Manager) AcquireNew(ctx context.Context) (*Snapshot, error) {
	return m.acquire(ctx, func() *storedSnapshot { return nil })
}

func (m *Manager) acquire(ctx context.Context, choose func() *storedSnapshot) (*Snapshot, error) {
	for {
		s, room, b, err := m.tryAcquire(choose)
		switch {
		case s != nil || err != nil:
			return s, err
		case b != nil:
			return m.awaitBuild(ctx, b)
		}
		select {
		case <-room:
		case <-ctx.Done():
			return nil, fmt.Errorf("acquire snapshot: %w", ctx.Err())
		}
	}
}

// tryAcquire returns one of three things: a snapshot, a channel that is closed when a slot may have
// become free, or a new or running build to wait for.
func (m *Manager) tryAcquire(choose func() *storedSnapshot) (*Snapshot, <-chan struct{}, *pendingBuild, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	switch {
	case m.mu.err != nil:
		return nil, nil, nil, m.mu.err
	case m.mu.closed:
		return nil, nil, nil, fmt.Errorf("acquire snapshot: %w", ErrClosed)
	}
	if s := choose(); s != nil {
		m.refLocked(s)
		return &Snapshot{manager: m, stored: s}, nil, nil, nil
	}
	b := m.mu.building
	if b == nil {
		if !m.freeSlotLocked() {
			return nil, m.mu.changed, nil, nil
		}
		b = &pendingBuild{done: make(chan struct{})}
		m.mu.building = b
		m.work.Add(1)
		go m.build(b)
	}
	b.waiters++
	return nil, nil, b, nil
}

// awaitBuild waits for a build for which tryAcquire has registered the caller.
func (m *Manager) awaitBuild(ctx context.Context, b *pendingBuild) (*Snapshot, error) {
	select {
	case <-b.done:
	case <-ctx.Done():
		m.mu.Lock()
		b.waiters--
		s := b.s
		m.mu.Unlock()
		if s != nil {
			m.release(s) // the build finished concurrently and counted this waiter
		}
		return nil, fmt.Errorf("acquire snapshot: %w", ctx.Err())
	}
	if b.err != nil {
		return nil, fmt.Errorf("acquire snapshot: %w", b.err)
	}
	return &Snapshot{manager: m, stored: b.s}, nil
}

// chooseLocked returns the snapshot with the given id, or else the newest one within the Fresh age.
// It ignores snapshots before LSN from.
func (m *Manager) chooseLocked(id string, from wal.LSN) *storedSnapshot {
	var best *storedSnapshot
	for _, s := range m.mu.kept {
		if s.m.Position.LSN < from {
			continue
		}
		if id != "" && s.m.ID == id {
			return s
		}
		if time.Since(s.m.Created) <= m.o.Fresh {
			best = s
		}
	}
	return best
}

// freeSlotLocked reports whether another snapshot can be kept, evicting the oldest unused one if
// necessary.
func (m *Manager) freeSlotLocked() bool {
	if len(m.mu.kept) < m.o.MaxKept {
		return true
	}
	for _, s := range m.mu.kept {
		if s.refs == 0 {
			m.removeLocked(s)
			return true
		}
	}
	return false
}

func (m *Manager) refLocked(s *storedSnapshot) {
	s.refs++
	if s.expires != nil {
		s.expires.Stop()
		s.expires = nil
	}
}

func (m *Manager) release(s *storedSnapshot) {
	m.mu.Lock()
	defer m.mu.Unlock()
	s.refs--
	if s.refs > 0 {
		return
	}
	if m.mu.closed {
		m.removeLocked(s)
		return
	}
	m.scheduleExpiryLocked(s)
	m.notifyChangedLocked()
}

func (m *Manager) scheduleExpiryLocked(s *storedSnapshot) {
	s.expires = time.AfterFunc(m.o.Keep, func() {
		m.mu.Lock()
		defer m.mu.Unlock()
		if s.refs == 0 && !m.mu.closed {
			m.removeLocked(s)
		}
	})
}

// removeLocked removes a snapshot and its files. This is fast, because they are hard links.
func (m *Manager) removeLocked(s *storedSnapshot) {
	for i, k := range m.mu.kept {
		if k == s {
			m.mu.kept = append(m.mu.kept[:i], m.mu.kept[i+1:]...)
			break
		}
	}
	if s.expires != nil {
		s.expires.Stop()
	}
	if err := m.o.FS.RemoveAll(s.dir); err != nil {
		m.o.Logger.Warn("cannot remove snapshot", "id", s.m.ID, "error", err)
	}
	m.notifyChangedLocked()
}

func (m *Manager) notifyChangedLocked() {
	close(m.mu.changed)
	m.mu.changed = make(chan struct{})
}

// Oldest returns the lowest LSN of the snapshots that are in use or being created, or false if
// there are none. The log must be retained from there, so that their receivers can continue by
// streaming.
func (m *Manager) Oldest() (wal.LSN, bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	var low wal.LSN
	found := false
	if b := m.mu.building; b != nil && b.pos > 0 {
		low, found = b.pos, true
	}
	for _, s := range m.mu.kept {
		if s.refs > 0 && (!found || s.m.Position.LSN < low) {
			low, found = s.m.Position.LSN, true
		}
	}
	return low, found
}

// Close cancels any running build and removes the unused snapshots. The others are removed when
// they are released.
func (m *Manager) Close() error {
	m.mu.Lock()
	m.mu.closed = true
	m.mu.Unlock()
	m.cancel()
	m.work.Wait()
	m.removeUnused()
	return nil
}

// RemoveUnused removes the snapshots that nobody holds, and what an earlier process has left.
func (m *Manager) RemoveUnused() error {
	if err := m.o.Validate(); err != nil {
		return err
	}
	m.removeUnused()
	return m.clearStaging()
}

func (m *Manager) removeUnused() {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, s := range append([]*storedSnapshot(nil), m.mu.kept...) {
		if s.refs == 0 {
			m.removeLocked(s)
		}
	}
}
