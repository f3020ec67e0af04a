package store

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/internal/base/chanmutex"
	"repld/internal/base/datadir"
	"repld/internal/base/quiesce"
	"repld/internal/group/alarms"
	"repld/internal/kv"
	"repld/internal/operate/events"
	"repld/internal/operate/settings"
	"repld/snapshot"
	"repld/wal"
)

// Options configure a Store.
type Options struct {
	FS             vfs.FS
	Dir            string // group directory
	Cluster, Group string
	Node           string
	Incarnation    [16]byte
	Alone          bool        // no other data node can supply a state
	MayFollow      bool        // the node has peers, or is a log-shipping standby
	Voter          func() bool // reports whether the node is a data voter

	Log   wal.Options // only sizes; Open fills in the rest
	State kv.Options  // only sizes and limits; Open fills in the rest
	// DrainTimeout is how long readers may take to finish when the state is replaced or closed.
	DrainTimeout time.Duration
	ApplyDelay   time.Duration    // of a lagged standby
	Now          func() time.Time // clock for ApplyDelay
	LogBudget    int64            // bytes of log kept on disk
	Headroom     int64            // bytes that the log for seeding leaves free on the disk
	Trim         time.Duration    // interval of log trimming
	TrimPromptly bool             // also trim as soon as the log exceeds its budget
	Quiescence   *quiesce.Signal
	Checkpoints  settings.Checkpoints
	DigestRate   int64 // bytes/s that digests of checkpoints read; 0: a default

	Committed   CommitTracker
	Marks       DigestMarkHandler
	Opener      LogOpener
	BeforeApply func(from wal.Position, frames []*wal.Frame) // called before frames are applied
	// Called afterwards, on the applier's goroutine.
	AfterApply func(at wal.Position, frames []*wal.Frame)
	OnReplaced func() // called after the state was replaced

	Alarms *alarms.Registry
	Events *events.Log
	Logger *slog.Logger
	Fatal  func(error) // stops the node if the log or state cannot be trusted (R10)
}

// CommitTracker provides the committed LSN, up to which the log may be applied.
type CommitTracker interface {
	LSN() wal.LSN
	// Rewind lowers the committed LSN before the log is truncated at to.
	Rewind(to wal.LSN)
	// Reset is called after log and state were replaced by a snapshot.
	Reset(wal.LSN)
}

// DigestMarkHandler receives the state snapshots that digest marks in the log request.
type DigestMarkHandler interface {
	OnMark(kv.DigestMark)
	// Cancel releases the snapshots before the state is replaced.
	Cancel()
}

// LogOpener opens a log that may be damaged.
type LogOpener interface {
	// Open opens the log, which has to reach known.
	Open(o wal.Options, known wal.Position) (*wal.Log, wal.Recovery, error)
	// OpenForSnapshot opens the log that a snapshot at a position is to replace.
	OpenForSnapshot(o wal.Options, at wal.Position) (*wal.Log, wal.Recovery, error)
}

// Store holds the log and the state of one group and keeps them consistent.
//
// The lock order is Applier.step, which pauses the applier, then truncateMu, then State.mu.
// Replacing the state holds the first two, so that nothing is applied or trimmed meanwhile.
type Store struct {
	o         Options
	Log       *wal.Log // never replaced
	Recovery  wal.Recovery
	State     *State
	Applier   *Applier
	Ring      *snapshot.Ring
	needs     []func() (wal.LSN, bool) // see RetainLogFor
	retention *retention

	damage             error       // what Open has found in the only copy of the state
	startedDamaged     bool        // Open could not repair that
	checkedCheckpoints atomic.Bool // see canRebuild

	digestsWanted  chan struct{}                      // capacity 1; see RequestDigests
	stopDigests    atomic.Pointer[context.CancelFunc] // interrupts the work of RunDigests
	awaitedDigests atomic.Int32                       // calls of CreateCheckpointWithDigest
	hashSteps      atomic.Int64                       // see HashSteps
	hashedBytes    atomic.Int64                       // see SnapshotWork

	// Held while the log is trimmed, or the state is replaced by a possibly older one.
	truncateMu chanmutex.Mutex
	diskLow    atomic.Bool // no checkpoints are taken while it is set
	snapshots  struct {
		sync.Mutex
		m *snapshot.Manager
	}
}

// DivergedDir is the directory for quarantined data; see diverged.go.
const DivergedDir = datadir.Diverged

// Open opens the state and the log and makes them consistent. It applies nothing.
func Open(o Options) (_ *Store, err error) {
	s := &Store{o: o, truncateMu: chanmutex.New(), digestsWanted: make(chan struct{}, 1)}
	defer func() {
		if err != nil {
			err = errors.Join(err, s.Close())
		}
	}()
	if err := s.open(); err != nil {
		return nil, err
	}
	s.Applier = newApplier(s.Log, s.State, o.ApplyDelay, o.Now)
	if err := s.initCompleteness(); err != nil {
		return nil, err
	}
	s.State.onReplaced = o.OnReplaced
	s.Applier.limit, s.Applier.afterApply, s.Applier.beforeApply = o.Committed.LSN, o.AfterApply, o.BeforeApply
	s.retention = &retention{log: s.Log, state: s.State, budget: o.LogBudget, truncateMu: s.truncateMu, needed: s.FirstNeededLSN, every: o.Trim, logger: o.Logger}
	s.retention.prompt = o.TrimPromptly
	s.retention.oldestSnapshot, s.retention.freeBytes = s.oldestSnapshot, s.FreeBytes
	if err := s.openCheckpointRing(); err != nil {
		return nil, err
	}
	s.resetSnapshots()
	return s, nil
}

// Path returns the path of name in the group directory.
func (s *Store) Path(name string) string { return s.o.FS.PathJoin(s.o.Dir, name) }

// Blank reports whether the node has no data: neither a log nor a state that a log could continue
// from.
func (s *Store) Blank() bool {
	return s.Log.End() == (wal.Position{}) && s.Log.Start() == (wal.Position{})
}

// KnownCommitted returns the highest LSN that this node's own disk proves to be committed.
func (s *Store) KnownCommitted() wal.LSN {
	known := s.State.Applied().LSN
	if end := s.Log.End(); end.LSN > known {
		if f, err := s.Log.FrameAt(end.LSN); err == nil {
			known = max(known, f.Committed)
		}
	}
	return known
}

// RunApplier applies committed records until ctx is done.
func (s *Store) RunApplier(ctx context.Context) error { return s.Applier.run(ctx) }

// ApplyTo applies committed records up to lsn. Apply must not be running.
func (s *Store) ApplyTo(lsn wal.LSN) error {
	committed := s.Applier.limit
	defer func() {
		s.Applier.limit = committed
		s.Applier.closeReader()
	}()
	s.Applier.limit = func() wal.LSN { return min(lsn, committed()) }
	for {
		if n, _, err := s.Applier.applyOnce(nil); err != nil || n == 0 {
			return err
		}
	}
}

// PauseApplier waits for the applier's current step and blocks it until resume is called.
func (s *Store) PauseApplier() (resume func()) {
	s.Applier.step.Lock()
	return s.Applier.step.Unlock
}

// ExtendHole returns the next hole to try when the frames for h do not fit into it.
func (s *Store) ExtendHole(h wal.Hole) (wal.Hole, error) { return h.Beyond(s.o.Log) }

// RunLogTrimmer trims the log periodically until ctx is done.
func (s *Store) RunLogTrimmer(ctx context.Context) error {
	if !s.o.TrimPromptly {
		return s.retention.run(ctx, nil)
	}
	t := s.o.Quiescence.Ticker(promptTrimInterval, quiesce.Interval)
	defer t.Stop()
	if err := s.Log.RemoveSpares(); err != nil { // they may have an earlier, larger size
		s.o.Logger.Warn("failed to remove spare segments", "error", err)
	}
	return s.retention.run(ctx, t.C)
}

// NoteLogReader says that a client follows the log, as the change feed does.
func (s *Store) NoteLogReader() {
	if s.o.TrimPromptly {
		s.retention.lastRead.Store(new(time.Now()))
	}
}

// TrimOnce trims the log if it exceeds its budget or the disk is full.
func (s *Store) TrimOnce() error { return s.retention.trim() }

// StateDiskBytes returns the disk usage of the state as of the last trim.
func (s *Store) StateDiskBytes() int64 { return s.retention.stateBytes.Load() }

// LogWriteRate returns the recent growth of the log in bytes per second.
func (s *Store) LogWriteRate() int64 { return s.retention.writeRate.Load() }

// FreeBytes returns the free disk space beyond Options.Headroom, if it is known.
func (s *Store) FreeBytes() (int64, bool) {
	u, err := s.o.FS.GetDiskUsage(s.o.Dir)
	return int64(u.AvailBytes) - s.o.Headroom, err == nil
}

// SetDiskLow sets whether disk space is low. While it is, neither checkpoints nor a second state
// are created.
func (s *Store) SetDiskLow(yes bool) { s.diskLow.Store(yes) }

// SetDiskFull sets whether writes are refused for lack of space. While they are, the log is trimmed
// below its budget.
func (s *Store) SetDiskFull(yes bool) { s.retention.diskFull.Store(yes) }

// DiskFull reports whether writes are refused for lack of space.
func (s *Store) DiskFull() bool { return s.retention.diskFull.Load() }

// DiskLow reports whether disk space is low.
func (s *Store) DiskLow() bool { return s.diskLow.Load() }

// Close flushes the state and closes the store, which may be only partly open.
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
			// A flush into a directory that was removed never ends, and would prevent the close.
			if _, err = s.State.options.FS.Stat(s.State.options.Dir); err == nil {
				err = st.Flush()
			}
			errs = append(errs, err)
			s.State.Release()
		}
		errs = append(errs, s.State.drainAndClose())
	}
	if s.Log != nil {
		_ = s.Log.SaveEpochs() // it only shortens the next start
		errs = append(errs, s.Log.Close())
	}
	return errors.Join(errs...)
}
