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

// Sequencer orders all writes with a single lock. Sessions evaluate their commands under it, on
// their own goroutines, and the records go directly into the log writer's pending frame.
// Submissions get their replies in LSN order, once everything that they read or wrote is applied.
//
// The lock order is mu, then the lock of the reply queue or the log writer. The applier never
// blocks on mu.
type Sequencer struct {
	answers answers
	wait    time.Duration // how long a submission waits for capacity
	bell    *doze.Bell
	watches backend.Watches
	full    atomic.Pointer[resp.Error] // error for each record; nil while there is disk space
	mayFree atomic.Bool                // accept deletions while the disk is full
	writer  atomic.Pointer[wal.Writer] // not nil while the gate is open or paused

	turn struct {
		sync.Mutex
		gate    gate
		epoch   wal.Epoch
		refusal error         // error for submissions while the gate is closed
		kept    error         // error for clients, set by BlockClients; otherwise nil
		resumed chan struct{} // closed when a pause ends
		overlay *kv.Sequencer // effects in the log that are not applied yet
		last    wal.LSN       // last record that was appended
		count   uint64        // number of evaluated submissions
		batch   sequence      // the evaluation in progress
		waits   backend.Waits // commands that are blocked on keys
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

// Start gives the sequencer the log writer of a new epoch. The gate stays paused until Open is
// called.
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

// onTouch is called for each key or whole database that a record changes.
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

// Open admits submissions.
func (s *Sequencer) Open() {
	s.turn.Lock()
	defer s.turn.Unlock()
	if s.turn.gate == gatePaused {
		s.turn.gate = gateOpen
		close(s.turn.resumed)
	}
}

// Pause makes new submissions wait until Open or Stop is called. Records that are already in the
// log continue to commit.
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

// Refuse sets the error that submissions receive while the gate is closed.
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

// BlockClients rejects all client submissions with why and cancels blocked commands. A nil error
// admits clients again.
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

// Submit is like backend.Backend.Submit, for the group's internal writes.
func (s *Sequencer) Submit(ctx context.Context, fn func(backend.Sequence) error, done func(wal.LSN, error)) {
	s.submit(ctx, false, fn, done)
}

// SubmitForClient implements backend.Backend.Submit.
func (s *Sequencer) SubmitForClient(ctx context.Context, fn func(backend.Sequence) error, done func(wal.LSN, error)) {
	s.submit(ctx, true, fn, done)
}

func (s *Sequencer) submit(ctx context.Context, client bool, fn func(backend.Sequence) error, done func(wal.LSN, error)) {
	if err := s.admit(ctx); err != nil {
		done(0, err)
		return
	}
	// s.mu is locked from here on.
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
	if client || b.wrote { // an expiry scan that finds nothing must not wake the group
		s.bell.Ring()
	}
	last := s.turn.last
	var wrote inFlight
	if b.wrote {
		wrote = inFlight{lsn: last, bytes: int64(bulk.Room(int(b.bytes), int(s.answers.limit)))}
	}
	switch {
	case b.waits:
		err = nil // the reply goes through its waiter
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

// dropAppliedLocked removes applied effects from the overlay.
func (s *Sequencer) dropAppliedLocked() {
	if s.turn.overlay != nil {
		s.turn.overlay.Applied(wal.LSN(s.answers.finished.Load()))
	}
}

// Submitted returns the number of submissions evaluated so far.
func (s *Sequencer) Submitted() uint64 {
	s.turn.Lock()
	defer s.turn.Unlock()
	return s.turn.count
}

// MayExpire reports whether a key or the result of an idempotent write may have expired.
func (s *Sequencer) MayExpire(keys, results time.Time) bool {
	s.turn.Lock()
	defer s.turn.Unlock()
	return s.turn.overlay != nil && s.turn.overlay.MayExpire(keys, results)
}

// NextExpiry returns a time before which no key expires.
func (s *Sequencer) NextExpiry() (at time.Time) {
	s.turn.Lock()
	defer s.turn.Unlock()
	if s.turn.overlay != nil {
		at = time.UnixMilli(s.turn.overlay.NextExpiry())
	}
	return at
}

// MayHaveGarbage reports whether there may be collections that no key references, or keys that
// belong to no database.
func (s *Sequencer) MayHaveGarbage() bool {
	s.turn.Lock()
	defer s.turn.Unlock()
	return s.turn.overlay != nil && (s.turn.overlay.MayHaveGarbage() || s.turn.overlay.MayHaveAbandoned())
}

// Finish answers the submissions up to lsn. Only the applier calls it.
func (s *Sequencer) Finish(lsn wal.LSN) {
	s.answers.finish(lsn)
	if s.turn.TryLock() { // otherwise the next submission does it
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

// Progress passes the committed LSN to the log writer.
func (s *Sequencer) Progress(lsn wal.LSN) {
	if w := s.writer.Load(); w != nil {
		w.Progress(lsn)
	}
}

// Uncommitted returns the size in bytes of the records that are in the log but not applied.
func (s *Sequencer) Uncommitted() int64 { return s.answers.bytes.Load() }

// SetDiskFull rejects records with why because the disk is nearly full. A nil error accepts them
// again.
func (s *Sequencer) Short(why *resp.Error) { s.full.Store(why) }

// DiskFull reports whether records are rejected for lack of disk space.
func (s *Sequencer) IsShort() bool { return s.full.Load() != nil }

// AllowDeletes sets whether records that only delete are accepted while the disk is full.
func (s *Sequencer) LetFree(yes bool) { s.mayFree.Store(yes) }

// Unwatch removes all watches of w.
func (s *Sequencer) Unwatch(w *backend.Watcher) { s.watches.Remove(w) }
