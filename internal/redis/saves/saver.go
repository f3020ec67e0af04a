package saves

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"repld/internal/redis/rdb"
	"repld/internal/redis/redisdir"
	"repld/wal"
)

// Files is implemented by [redisdir.Files].
type Files interface {
	Save(p redisdir.Plan, export func(io.Writer) (wal.LSN, error)) error
	Append(write func(io.Writer) error, lsn wal.LSN) error
	Room() redisdir.Room
	HasAOF() bool
	RecordAOF(at wal.Position) error
	SpareBytes() int64
	UseReserve() (restore func())
	Check(exports []redisdir.Export) error
	Saved() redisdir.Saved
	SetAppendOnly(on bool) error
	SetPreamble(on bool)
	Stamp() error
	LastWrite() time.Time
}

// Options configure a [Saver]. All functions are required.
type Options struct {
	Files      Files
	Schedule   Schedule
	AppendOnly bool // a save also writes the AOF
	Preamble   bool // the directive aof-use-rdb-preamble
	// Export writes an RDB file with all acknowledged writes, or fails.
	Export func(context.Context, io.Writer) error
	// Pin returns the state of this node, or nil if that is too old for the files.
	Pin func() (Cursor, error)
	// Latest returns a position up to which a file must go to have the writes of this node.
	Latest func() wal.Position
	Alarm  func(text string) // "" clears it
	Logger *slog.Logger
}

// Status is what LASTSAVE and INFO report. Its first fields concern the snapshot.
type Status struct {
	LastSave   time.Time // the start of the node if there are no files
	Changes    uint64    // records since then
	Saves      uint64    // since the start
	InProgress bool      // a save runs, or has been requested
	Began      time.Time // of the running save, or zero
	Took       time.Duration
	Failed     bool // the last attempt

	AppendOnly bool
	Rewriting  bool // the AOF is being written, or lacks writes that a client waits for
	AOFFailed  bool // the last attempt
}

// Saver runs the saves of a node, one at a time. It is safe for concurrent use.
type Saver struct {
	o        Options
	wake     chan struct{}
	stopped  chan struct{} // closed when Run has returned
	ready    atomic.Bool
	preamble atomic.Bool
	// startsWithAOF means that the AOF was as new as the snapshot at the start.
	startsWithAOF bool

	// Owned by Run, and then by Finish.
	snapshot, aof outcome
	notBefore     time.Time // for a scheduled save
	shortage      shortage
	alarm         string
	outdated      bool // see [redisdir.Saved]

	cursor          Cursor // nil unless appends can continue the AOF
	appendNotBefore time.Time
	waitsSince      time.Time     // for the disk space of an append, or zero
	rewriteTook     time.Duration // 0 until the first since the start
	rewriteWanted   bool          // although the cursor may be valid
	rewriteErr      error         // of the last one, if appends have gone on

	mu struct {
		sync.Mutex
		status   Status
		saved    wal.Position // changes are counted from here
		schedule Schedule
		next     *request // nil if none waits
		exports  []redisdir.Export
		atStop   StopMode
		yield    context.CancelFunc // aborts a running save for that of a stop
		abort    context.CancelFunc // aborts one of [Saver.outliveStop]

		aofSaved  wal.Position
		aofEnded  chan struct{} // not nil while appendonly is being turned off
		running   bool          // a save of either kind
		scanning  bool          // its export has written nothing yet
		wroteAt   time.Time
		copyWaits bool // for a current AOF; see [Saver.SetCopying]
		copyUntil time.Time
	}
}

// outcome describes the past saves of a file.
type outcome struct {
	savedAt   time.Time // the end of the last one that succeeded, or the start of the node
	err       error     // of the last one
	forClient bool      // see request
	inherited bool      // the start has found files, and nothing has been written since
}

// shortage describes the last save, if that has failed for lack of disk space.
type shortage struct {
	spareBytes int64
	until      time.Time // when another is tried even without more, because the data may shrink
}

// request is a save that clients have asked for.
type request struct {
	snapshot   bool // otherwise the AOF is enough
	background bool // a client may wait for LASTSAVE to change
	forClient  bool // which may copy the files next
	forStop    bool
	recreate   bool     // an AOF that was deleted is wanted again
	aborted    *request // it gets the same answer
	done       chan struct{}
	err        error
}

func (r *request) wantsSnapshot() bool { return r != nil && r.snapshot }

func (r *request) recreatesAOF() bool { return r != nil && r.recreate }

func (r *request) isForStop() bool { return r != nil && r.forStop }

// StopMode says whether a stop saves.
type StopMode int

// The first three modes are those of SHUTDOWN.
const (
	SaveIfConfigured StopMode = iota // with a schedule or an AOF
	AlwaysSave
	NeverSave    // the AOF still gets all writes
	WriteNothing // the state may not be the data of the node
)

// New returns a Saver. Call [Saver.Run], and then [Saver.Finish].
func New(o Options) *Saver {
	s := &Saver{o: o, wake: make(chan struct{}, 1), stopped: make(chan struct{})}
	s.snapshot.savedAt = time.Now()
	s.aof = s.snapshot
	saved := o.Files.Saved()
	s.aof.inherited = !saved.Time.IsZero()
	if saved.Time.IsZero() {
		saved.Time = s.snapshot.savedAt
	}
	s.mu.status = Status{LastSave: saved.Time, AppendOnly: o.AppendOnly}
	s.mu.saved = wal.Position{LSN: saved.LSN} // that record may have been discarded since
	if s.startsWithAOF = o.AppendOnly && !saved.Outdated; s.startsWithAOF {
		s.mu.aofSaved = s.mu.saved
	}
	s.mu.yield, s.mu.abort = func() {}, func() {}
	s.mu.schedule = o.Schedule
	s.outdated = saved.Outdated
	s.preamble.Store(o.Preamble)
	return s
}

// MarkReady says that the node has started. Before that, it saves only on request.
func (s *Saver) MarkReady() {
	s.ready.Store(true)
	s.signal()
}

// MarkUnchanged says that the records so far have changed nothing that the files lack.
func (s *Saver) MarkUnchanged() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.saved = s.o.Latest()
	if s.startsWithAOF { // otherwise only the snapshot is known to have the earlier writes
		s.mu.aofSaved = s.mu.saved
	}
}

// Status does not wait for the disk.
func (s *Saver) Status() Status {
	s.mu.Lock()
	defer s.mu.Unlock()
	status := s.mu.status
	latest := s.o.Latest()
	if saved := s.mu.saved; saved != latest { // a rewind is a change, even at the same LSN
		status.Changes = uint64(max(1, max(latest.LSN, saved.LSN)-min(latest.LSN, saved.LSN)))
	}
	status.InProgress = s.mu.next.wantsSnapshot() || !status.Began.IsZero()
	status.Rewriting = status.AppendOnly && (s.mu.next != nil || s.mu.running || s.mu.copyWaits)
	return status
}

// LastProgress returns when a save has last made progress. An export reads all keys before its
// first byte, possibly on another node, so all of that time counts.
func (s *Saver) LastProgress() time.Time {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.mu.scanning {
		return time.Now()
	}
	if at := s.o.Files.LastWrite(); at.After(s.mu.wroteAt) {
		return at
	}
	return s.mu.wroteAt
}

// Schedule returns the schedule in force.
func (s *Saver) Schedule() Schedule {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.mu.schedule
}

// SetSchedule replaces the schedule.
func (s *Saver) SetSchedule(schedule Schedule) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.schedule = schedule
}

// SetAppendOnly says whether saves also write the AOF. As in Redis, turning that on requests one,
// and turning it off first gives the AOF all earlier writes; see [Saver.AwaitAppendOnly].
func (s *Saver) SetAppendOnly(on bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch was := s.mu.status.AppendOnly; {
	case on && !was:
		r := s.requestLocked()
		r.snapshot = true
		r.recreate = true
		s.mu.status.AppendOnly = true
	case on:
		s.releaseAOFEndedLocked()
	case was && s.mu.aofEnded == nil:
		s.mu.aofEnded = make(chan struct{})
		s.signal()
	}
}

// AwaitAppendOnly returns once [Saver.SetAppendOnly] has taken effect, or the node stops.
func (s *Saver) AwaitAppendOnly(ctx context.Context) {
	if ended := s.aofEnded(); ended != nil {
		select {
		case <-ended:
		case <-s.stopped:
		case <-ctx.Done():
		}
	}
}

func (s *Saver) aofEnded() chan struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.mu.aofEnded
}

func (s *Saver) releaseAOFEndedLocked() {
	if s.mu.aofEnded != nil {
		close(s.mu.aofEnded)
		s.mu.aofEnded = nil
	}
}

// Preamble returns the value of [Saver.SetPreamble].
func (s *Saver) Preamble() bool { return s.preamble.Load() }

// SetPreamble says whether the following rewrites name their base as an RDB file.
func (s *Saver) SetPreamble(on bool) { s.preamble.Store(on) }

func (s *Saver) signal() {
	select {
	case s.wake <- struct{}{}:
	default:
	}
}

func (s *Saver) requestLocked() *request {
	if s.mu.next == nil {
		s.mu.next = &request{done: make(chan struct{})}
	}
	s.signal()
	return s.mu.next
}

// Start requests a save, and does not wait for it.
func (s *Saver) Start() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.startLocked()
}

// StartRewrite is like [Saver.Start], and also replaces an AOF that was deleted.
func (s *Saver) StartRewrite() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.startLocked().recreate = true
}

func (s *Saver) startLocked() *request {
	r := s.requestLocked()
	r.snapshot = true
	r.background = true
	r.forClient = true
	return r
}

// SetCopying says that a client begins or ends a copy of the AOF. [Status.Rewriting] is true from
// its beginning until the AOF has all earlier writes, even if saves fail. Scheduled saves then wait
// for its end, for up to copyPause.
func (s *Saver) SetCopying(begins bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.copyUntil = time.Time{}
	s.mu.copyWaits = begins && s.mu.status.AppendOnly
	if s.mu.copyWaits {
		s.requestLocked()
	}
}

var errStopping = errors.New("the node is stopping")

// Save returns once the files have all writes that were acknowledged before the call.
func (s *Saver) Save(ctx context.Context) error { return s.await(ctx, false) }

// SaveBeforeStop is like [Saver.Save], but aborts a running save, so that the AOF gets its append
// at once.
func (s *Saver) SaveBeforeStop(ctx context.Context) error { return s.await(ctx, true) }

func (s *Saver) await(ctx context.Context, forStop bool) error {
	s.mu.Lock()
	r := s.requestLocked()
	if forStop {
		r.forStop = true
		s.mu.yield()
	}
	r.snapshot = true
	r.forClient = true
	s.mu.Unlock()
	select {
	case <-r.done:
		return r.err
	case <-s.stopped:
		return errStopping
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// SavesAtStop reports whether a stop in the given mode saves.
func (s *Saver) SavesAtStop(mode StopMode) bool {
	configured := s.Status().AppendOnly || len(s.Schedule()) > 0
	return mode == AlwaysSave || (mode == SaveIfConfigured && configured)
}

// SetStopMode sets the mode of [Saver.Finish].
func (s *Saver) SetStopMode(mode StopMode) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.mu.atStop = mode; mode == WriteNothing {
		s.mu.abort()
	}
}

const (
	maxExports     = 16
	exportLifetime = time.Minute
)

// Exported says that a client has been sent an RDB file, which it may store as the snapshot.
func (s *Saver) Exported(file rdb.Fingerprint) {
	s.mu.Lock()
	defer s.mu.Unlock()
	kept := s.mu.exports[max(0, len(s.mu.exports)-maxExports+1):]
	s.mu.exports = append(kept, redisdir.Export{Fingerprint: file, Ended: time.Now()})
	s.signal()
}

func (s *Saver) recentExports() []redisdir.Export {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.exports = slices.DeleteFunc(s.mu.exports, func(e redisdir.Export) bool {
		return time.Since(e.Ended) > exportLifetime
	})
	return slices.Clone(s.mu.exports)
}
