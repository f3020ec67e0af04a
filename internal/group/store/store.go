package store

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/internal/base/turn"
	"repld/internal/group/alarms"
	"repld/internal/kv"
	"repld/internal/operate/events"
	"repld/snapshot"
	"repld/wal"
)

// Options configure a Store.
type Options struct {
	FS             vfs.FS
	Dir            string // of the group
	Cluster, Group string
	Incarnation    [16]byte
	Alone          bool // there is no other node that a state could be taken from

	Log   wal.Options // sizes; what is above is filled in
	State kv.Options  // sizes and limits; the same
	// Drain is how long those who read a state may take to leave when it is replaced or closed.
	Drain       time.Duration
	ApplyDelay  time.Duration    // of a lagged standby
	Now         func() time.Time // by which that is measured
	LogBudget   int64            // bytes of log kept on disk
	Trim        time.Duration    // interval of log trimming
	Checkpoints CheckpointOptions
	DigestRate  int64 // bytes/s that digests of checkpoints read; 0: a default

	Committed Committed
	Marks     Marks
	Opener    LogOpener
	Applies   func(from wal.Position, frames []*wal.Frame) // before frames are applied
	Applied   func(at wal.Position, frames []*wal.Frame)   // after that, on the goroutine that applies
	Replaced  func()                                       // after another state took the place of the one that was applied to

	Alarms *alarms.Board
	Events *events.Log
	Logger *slog.Logger
	Fatal  func(error) // log or state can no longer be trusted: the node must stop (R10)
}

// Committed is what of the log may be applied.
type Committed interface {
	LSN() wal.LSN
	// Rewind takes back what was heard to be committed beyond an LSN: the log is about to be cut there.
	Rewind(to wal.LSN)
	// Reset is called after log and state were replaced by a snapshot.
	Reset(wal.LSN)
}

// Marks take snapshots of the state that were asked for through the log.
type Marks interface {
	Marked(kv.Mark)
	// Cancel gives them up: the state is about to be replaced.
	Cancel()
}

// LogOpener opens a log that may be damaged.
type LogOpener interface {
	// Open opens the log, which has to reach known.
	Open(o wal.Options, known wal.Position) (*wal.Log, wal.Recovery, error)
	// OpenFor opens the log that a snapshot at a position is to replace.
	OpenFor(o wal.Options, at wal.Position) (*wal.Log, wal.Recovery, error)
}

// Store is the log and the state of one group on this disk, kept fitting together.
//
// Lock order: applier.step, which rests the applier, then cutting, then state.mu. Who replaces the state holds the first two: nothing is applied or cut meanwhile.
type Store struct {
	o         Options
	Log       *wal.Log // never another one
	Recovery  wal.Recovery
	State     *State
	Applier   *Applier
	Ring      *snapshot.Ring
	needs     []func() (wal.LSN, bool) // see Keep
	retention *retention

	cutting   turn.Mutex   // held while the log's head is cut, and while the state is replaced by what may be an older one
	tight     atomic.Bool  // the disk is short: no checkpoints are made
	onDisk    atomic.Int64 // bytes of the state, as of the last trimming round
	snapshots struct {
		sync.Mutex
		m *snapshot.Manager
	}
}

// DivergedDir has what was given up, see givenup.go.
const DivergedDir = "diverged"

// Open opens state and log and makes them fit. Nothing is applied yet.
func Open(o Options) (_ *Store, err error) {
	s := &Store{o: o, cutting: turn.New()}
	defer func() {
		if err != nil {
			err = errors.Join(err, s.Close())
		}
	}()
	if err := s.open(); err != nil {
		return nil, err
	}
	s.Applier = newApplier(s.Log, s.State, o.ApplyDelay, o.Now)
	s.State.replaced = o.Replaced
	s.Applier.limit, s.Applier.applied, s.Applier.applies = o.Committed.LSN, o.Applied, o.Applies
	s.retention = &retention{log: s.Log, state: s.State, budget: o.LogBudget, cutting: s.cutting, needed: s.Needed, measured: s.onDisk.Store, every: o.Trim, logger: o.Logger}
	if err := s.openRing(); err != nil {
		return nil, err
	}
	s.newSnapshots()
	return s, nil
}

// Path is where something of the group lies.
func (s *Store) Path(name string) string { return s.o.FS.PathJoin(s.o.Dir, name) }

// Blank reports whether there is nothing here: no log, and no state that one could go on from.
func (s *Store) Blank() bool {
	return s.Log.End() == (wal.Position{}) && s.Log.Start() == (wal.Position{})
}

// KnownCommitted is what this node's own disk proves to be committed.
func (s *Store) KnownCommitted() wal.LSN {
	known := s.State.Applied().LSN
	if end := s.Log.End(); end.LSN > known {
		if f, err := s.Log.FrameAt(end.LSN); err == nil {
			known = max(known, f.Committed)
		}
	}
	return known
}

// Apply applies what is committed until ctx ends.
func (s *Store) Apply(ctx context.Context) error { return s.Applier.run(ctx) }

// ApplyTo applies what is committed, at most up to lsn, while Apply does not run.
func (s *Store) ApplyTo(lsn wal.LSN) error {
	committed := s.Applier.limit
	defer func() {
		s.Applier.limit = committed
		s.Applier.drop()
	}()
	s.Applier.limit = func() wal.LSN { return min(lsn, committed()) }
	for {
		if n, _, err := s.Applier.once(nil); err != nil || n == 0 {
			return err
		}
	}
}

// Rest returns when nothing is applied, and nothing is until resume is called.
func (s *Store) Rest() (resume func()) {
	s.Applier.step.Lock()
	return s.Applier.step.Unlock
}

// Beyond is the hole behind one for whose frames there is no room.
func (s *Store) Beyond(h wal.Hole) (wal.Hole, error) { return h.Beyond(s.o.Log) }

// Trim cuts the log's head now and then until ctx ends.
func (s *Store) Trim(ctx context.Context) error { return s.retention.run(ctx) }

// TrimOnce cuts the log's head if it is over its budget.
func (s *Store) TrimOnce() error { return s.retention.trim() }

// Bytes is how much disk the state takes, as of the last trimming round.
func (s *Store) Bytes() int64 { return s.onDisk.Load() }

// Short says whether the disk is short: then no checkpoints are made, and no state beside the present one.
func (s *Store) Short(yes bool) { s.tight.Store(yes) }

// IsShort reports it.
func (s *Store) IsShort() bool { return s.tight.Load() }

// Close closes what is open.
func (s *Store) Close() error {
	var errs []error
	if s.Ring != nil {
		s.Ring.Close()
	}
	s.snapshots.Lock()
	if s.snapshots.m != nil {
		errs = append(errs, s.snapshots.m.Close())
	}
	s.snapshots.Unlock()
	if s.State != nil {
		if st, err := s.State.Acquire(); err == nil {
			errs = append(errs, st.Flush())
			s.State.Release()
		}
		errs = append(errs, s.State.shut())
	}
	if s.Log != nil {
		errs = append(errs, s.Log.Close())
	}
	return errors.Join(errs...)
}
