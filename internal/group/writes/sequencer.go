package writes

import (
	"cmp"
	"context"
	"sync"
	"sync/atomic"
	"time"

	"repld/internal/base/bulk"
	"repld/internal/base/doze"
	"repld/internal/kv"
	"repld/internal/redis/backend"
	"repld/internal/redis/resp"
	"repld/wal"
)

// Sequencer gives writes their order: one lock, the turn, and one order. Sessions evaluate their commands under
// it, on their own goroutines; the records go straight into the log writer's pending frame. A submission is answered when
// everything that it saw or wrote is applied, in LSN order.
//
// Lock order: turn, then that of answers or the log writer's. The applier never waits for the turn.
type Sequencer struct {
	answers answers
	wait    time.Duration // how long a submission waits for room
	bell    *doze.Bell
	watches backend.Watches
	full    atomic.Pointer[resp.Error] // why records are refused one by one; nil while there is room on the disk
	mayFree atomic.Bool                // while full: records that make room are taken
	writer  atomic.Pointer[wal.Writer] // not nil while the gate is open or paused

	turn struct {
		sync.Mutex
		gate    gate
		epoch   wal.Epoch
		refusal error         // what a submission is told while the gate is closed
		kept    error         // what clients are told while the group is somebody else's; nil: it is theirs
		resumed chan struct{} // closed when a pause ends
		overlay *kv.Sequencer // effects in the log that are not applied yet
		last    wal.LSN       // last record that was appended
		count   uint64        // of submissions that were evaluated
		batch   sequence      // the one evaluation that is going on
		waits   backend.Waits // commands that wait for a key to have something
	}
}

type gate uint8

const (
	gateClosed gate = iota
	gatePaused
	gateOpen
)

func NewSequencer(applied func() wal.LSN, limit int64, wait time.Duration, refusal error, bell *doze.Bell) *Sequencer {
	s := &Sequencer{answers: answers{applied: applied, limit: limit}, wait: wait, bell: bell}
	s.turn.refusal = refusal
	s.turn.batch.s = s
	return s
}

// Start hands the sequencer its epoch's writer. The gate stays paused until open.
func (s *Sequencer) Start(w *wal.Writer, epoch wal.Epoch, overlay *kv.Sequencer, last wal.LSN) {
	overlay.Touched(s.touched)
	s.turn.Lock()
	defer s.turn.Unlock()
	if s.turn.gate != gateClosed {
		panic("node: sequencer started twice")
	}
	s.turn.gate, s.turn.epoch, s.turn.overlay, s.turn.last = gatePaused, epoch, overlay, last
	s.answers.begin()
	s.writer.Store(w)
	s.turn.resumed = make(chan struct{})
}

// touched is told of each key that a record changes, and of whole databases.
func (s *Sequencer) touched(db int, key []byte, how kv.Touch) {
	s.watches.Touch(db, key, how, s.turn.overlay)
	s.turn.waits.Touch(db, key, how)
}

// EndWait implements backend.Backend.
func (s *Sequencer) EndWait(w *backend.Waiter, why error) bool {
	s.turn.Lock()
	waited := s.turn.waits.Remove(w)
	s.turn.Unlock()
	if waited {
		w.Done(0, why)
	}
	return waited
}

// Open lets submissions through.
func (s *Sequencer) Open() {
	s.turn.Lock()
	defer s.turn.Unlock()
	if s.turn.gate == gatePaused {
		s.turn.gate = gateOpen
		close(s.turn.resumed)
	}
}

// Pause makes new submissions wait until open or close. What is in the log stays on its way.
func (s *Sequencer) Pause() {
	s.turn.Lock()
	defer s.turn.Unlock()
	if s.turn.gate == gateOpen {
		s.turn.gate = gatePaused
		s.turn.resumed = make(chan struct{})
	}
}

// Stop closes the gate and tells every submission in flight that its outcome is unknown (R13). It returns the writer, which the
// caller closes, or nil if the gate was closed already (then only the refusal changes).
func (s *Sequencer) Stop(refusal error) *wal.Writer {
	s.turn.Lock()
	s.turn.refusal = refusal
	w := s.writer.Swap(nil)
	if s.turn.gate == gatePaused {
		close(s.turn.resumed)
	}
	lost, moved := s.answers.forget(), s.turn.waits.Clear()
	s.turn.gate, s.turn.overlay, s.turn.kept = gateClosed, nil, nil
	s.watches.Invalidate()
	s.turn.Unlock()
	tell(lost, backend.ErrUnknown)
	for _, waited := range moved {
		waited.Done(0, backend.ErrMoved)
	}
	return w
}

// Refuse changes what submissions are told while the gate is closed.
func (s *Sequencer) Refuse(refusal error) {
	s.turn.Lock()
	defer s.turn.Unlock()
	s.turn.refusal = refusal
}

// Idle reports whether nothing is in flight: all that was appended is applied and answered.
func (s *Sequencer) Idle() bool {
	s.turn.Lock()
	defer s.turn.Unlock()
	return s.answers.none() && s.turn.last <= s.answers.applied()
}

// Keep refuses all submissions of clients from now on, with why, and ends what they wait for; nil: no more.
func (s *Sequencer) Keep(why error) {
	s.turn.Lock()
	s.turn.kept = why
	var waited []*backend.Waiter
	if why != nil {
		waited = s.turn.waits.Clear()
	}
	s.turn.Unlock()
	for _, w := range waited {
		w.Done(0, backend.ErrLeft)
	}
}

// Submit is backend.Backend.Submit, for the group itself.
func (s *Sequencer) Submit(ctx context.Context, fn func(backend.Sequence) error, done func(wal.LSN, error)) {
	s.submit(ctx, false, fn, done)
}

// SubmitForClient is backend.Backend.Submit.
func (s *Sequencer) SubmitForClient(ctx context.Context, fn func(backend.Sequence) error, done func(wal.LSN, error)) {
	s.submit(ctx, true, fn, done)
}

func (s *Sequencer) submit(ctx context.Context, client bool, fn func(backend.Sequence) error, done func(wal.LSN, error)) {
	if err := s.admit(ctx); err != nil {
		done(0, err)
		return
	}
	// s.turn is locked from here on.
	if why := s.turn.kept; client && why != nil {
		s.turn.Unlock()
		done(0, why)
		return
	}
	s.turn.count++
	s.dropAppliedLocked()
	b := &s.turn.batch
	b.wrote, b.err, b.bytes, b.waits = false, nil, 0, false
	err := fn(b)
	err = cmp.Or(b.err, err)
	if client || b.wrote { // the look for keys that are due wakes nobody
		s.bell.Ring()
	}
	last := s.turn.last
	var wrote inFlight
	if b.wrote {
		wrote = inFlight{lsn: last, bytes: int64(bulk.Room(int(b.bytes), int(s.answers.limit)))}
	}
	switch {
	case b.waits:
		err = nil // its waiter is told
	case err == nil:
		b.due = append(b.due, waiter{lsn: last, done: done})
	case b.wrote:
		err = backend.ErrUnknown // a part of the batch is in the log
	}
	ready := s.answers.hold(wrote, b.due)
	clear(b.due)
	b.due = b.due[:0]
	s.turn.Unlock()
	tell(ready, nil)
	if err != nil {
		done(last, err)
	}
}

// dropAppliedLocked has the overlay let go of what the state holds.
func (s *Sequencer) dropAppliedLocked() {
	if s.turn.overlay != nil {
		s.turn.overlay.Applied(wal.LSN(s.answers.finished.Load()))
	}
}

// Submitted is how many submissions were evaluated so far.
func (s *Sequencer) Submitted() uint64 {
	s.turn.Lock()
	defer s.turn.Unlock()
	return s.turn.count
}

// MayExpire reports whether a key, or a result by id, may be due.
func (s *Sequencer) MayExpire(keys, results time.Time) bool {
	s.turn.Lock()
	defer s.turn.Unlock()
	return s.turn.overlay != nil && s.turn.overlay.MayExpire(keys, results)
}

// NextExpiry is the time before which no key is due.
func (s *Sequencer) NextExpiry() (at time.Time) {
	s.turn.Lock()
	defer s.turn.Unlock()
	if s.turn.overlay != nil {
		at = time.UnixMilli(s.turn.overlay.NextExpiry())
	}
	return at
}

// MayHaveGarbage reports whether there may be collections that no key holds any more, or keys that no database has.
func (s *Sequencer) MayHaveGarbage() bool {
	s.turn.Lock()
	defer s.turn.Unlock()
	return s.turn.overlay != nil && (s.turn.overlay.MayHaveGarbage() || s.turn.overlay.MayHaveAbandoned())
}

// Finish answers the submissions up to lsn. Only the applier calls it.
func (s *Sequencer) Finish(lsn wal.LSN) {
	s.answers.finish(lsn)
	if s.turn.TryLock() { // else the next turn does it
		s.dropAppliedLocked()
		s.turn.Unlock()
	}
}

// Sweep tells submissions that have waited for longer than limit that their outcome is unknown (R12, R13), until ctx ends. Their records stay in the log and
// may still be committed.
func (s *Sequencer) Sweep(ctx context.Context, limit time.Duration) error {
	s.answers.sweep(ctx, limit, s.bell)
	return nil
}

// Mark appends a digest mark and calls done when it is applied here.
func (s *Sequencer) Mark(ctx context.Context, id string, done func(wal.LSN, error)) {
	s.Submit(ctx, func(seq backend.Sequence) error {
		_, err := seq.(*sequence).append(wal.KindMark, []byte(id))
		return err
	}, done)
}

// Progress tells the log writer what is committed.
func (s *Sequencer) Progress(lsn wal.LSN) {
	if w := s.writer.Load(); w != nil {
		w.Progress(lsn)
	}
}

// Uncommitted is how many bytes of records are in the log and not applied.
func (s *Sequencer) Uncommitted() int64 { return s.answers.bytes.Load() }

// Short refuses records, because the disk is nearly full, with why; nil: no more.
func (s *Sequencer) Short(why *resp.Error) { s.full.Store(why) }

// IsShort reports it.
func (s *Sequencer) IsShort() bool { return s.full.Load() != nil }

// LetFree says whether records that make room are taken all the same.
func (s *Sequencer) LetFree(yes bool) { s.mayFree.Store(yes) }

// Unwatch forgets what w watches.
func (s *Sequencer) Unwatch(w *backend.Watcher) { s.watches.Remove(w) }
