package writes

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"repld/internal/base/bulk"
	"repld/internal/kv"
	"repld/internal/redis/backend"
	"repld/internal/redis/resp"
	"repld/wal"
)

// Sequencer gives writes their order: one lock, one order (DESIGN section 4, step 2). Sessions evaluate their commands under
// it, on their own goroutines; the records go straight into the log writer's pending frame. A submission is answered when
// everything that it saw or wrote is applied, in LSN order.
//
// Lock order: sequencer.mu before the log writer's; never held across I/O.
type Sequencer struct {
	applied func() wal.LSN // what the state holds
	limit   int64          // bytes of records that may be in the log and not yet applied
	wait    time.Duration  // how long a submission waits for room
	watches backend.Watches
	full    atomic.Pointer[resp.Error] // why records are refused one by one; nil while there is room on the disk
	mayFree atomic.Bool                // while full: records that make room are taken
	writer  atomic.Pointer[wal.Writer] // not nil while the gate is open or paused

	mu struct {
		sync.Mutex
		gate    gate
		epoch   wal.Epoch
		refusal error         // what a submission is told while the gate is closed
		kept    error         // what clients are told while the group is somebody else's; nil: it is theirs
		resumed chan struct{} // closed when a pause ends
		overlay *kv.Sequencer // effects in the log that are not applied yet
		last    wal.LSN       // last record that was appended
		count   uint64        // of submissions that were evaluated
		flight  []inFlight    // submissions that are not applied, in LSN order
		bytes   int64         // of their records
		room    chan struct{} // closed and forgotten when bytes falls below limit; nil if nobody waits
		sweeps  uint64        // clock of the waits: one each sweepEvery
		waiting []waiter      // in LSN order
		batch   sequence      // the one evaluation that is going on
		waits   backend.Waits // commands that wait for a key to have something
	}
	done []waiter // scratch of finish; owned by the applier
}

// inFlight is what one submission wrote.
type inFlight struct {
	lsn   wal.LSN // its last record
	bytes int64
}

type gate uint8

const (
	gateClosed gate = iota
	gatePaused
	gateOpen
)

// waiter is a submission whose answer waits until lsn, the last record that it saw or wrote, is applied.
type waiter struct {
	lsn   wal.LSN
	since uint64 // sweep in which it began to wait
	done  func(wal.LSN, error)
}

func NewSequencer(applied func() wal.LSN, limit int64, wait time.Duration, refusal error) *Sequencer {
	s := &Sequencer{applied: applied, limit: limit, wait: wait}
	s.mu.refusal = refusal
	s.mu.batch.s = s
	return s
}

// Start hands the sequencer its epoch's writer. The gate stays paused until open.
func (s *Sequencer) Start(w *wal.Writer, epoch wal.Epoch, overlay *kv.Sequencer, last wal.LSN) {
	overlay.Touched(s.touched)
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.mu.gate != gateClosed {
		panic("node: sequencer started twice")
	}
	s.mu.gate, s.mu.epoch, s.mu.overlay, s.mu.last = gatePaused, epoch, overlay, last
	s.writer.Store(w)
	s.mu.resumed = make(chan struct{})
}

// touched is told of each key that a record changes, and of whole databases.
func (s *Sequencer) touched(db int, key []byte, how kv.Touch) {
	s.watches.Touch(db, key, how, s.mu.overlay)
	s.mu.waits.Touch(db, key, how)
}

// EndWait implements backend.Backend.
func (s *Sequencer) EndWait(w *backend.Waiter, why error) bool {
	s.mu.Lock()
	waited := s.mu.waits.Remove(w)
	s.mu.Unlock()
	if waited {
		w.Done(0, why)
	}
	return waited
}

// Open lets submissions through.
func (s *Sequencer) Open() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.mu.gate == gatePaused {
		s.mu.gate = gateOpen
		close(s.mu.resumed)
	}
}

// Pause makes new submissions wait until open or close. What is in the log stays on its way.
func (s *Sequencer) Pause() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.mu.gate == gateOpen {
		s.mu.gate = gatePaused
		s.mu.resumed = make(chan struct{})
	}
}

// Stop closes the gate and tells every submission in flight that its outcome is unknown (R13). It returns the writer, which the
// caller closes, or nil if the gate was closed already (then only the refusal changes).
func (s *Sequencer) Stop(refusal error) *wal.Writer {
	s.mu.Lock()
	s.mu.refusal = refusal
	w := s.writer.Swap(nil)
	if s.mu.gate == gatePaused {
		close(s.mu.resumed)
	}
	lost, moved := s.mu.waiting, s.mu.waits.Clear()
	s.mu.gate, s.mu.overlay, s.mu.waiting, s.mu.kept = gateClosed, nil, nil, nil
	s.mu.flight, s.mu.bytes = nil, 0
	s.roomLocked()
	s.watches.Invalidate()
	s.mu.Unlock()
	for _, l := range lost {
		l.done(l.lsn, backend.ErrUnknown)
	}
	for _, waited := range moved {
		waited.Done(0, backend.ErrMoved)
	}
	return w
}

// Refuse changes what submissions are told while the gate is closed.
func (s *Sequencer) Refuse(refusal error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.refusal = refusal
}

// Idle reports whether nothing is in flight: all that was appended is applied and answered.
func (s *Sequencer) Idle() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.mu.waiting) == 0 && s.mu.last <= s.applied()
}

// Keep refuses all submissions of clients from now on, with why, and ends what they wait for; nil: no more.
func (s *Sequencer) Keep(why error) {
	s.mu.Lock()
	s.mu.kept = why
	var waited []*backend.Waiter
	if why != nil {
		waited = s.mu.waits.Clear()
	}
	s.mu.Unlock()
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
	// s.mu is locked from here on.
	if why := s.mu.kept; client && why != nil {
		s.mu.Unlock()
		done(0, why)
		return
	}
	s.mu.count++
	b := &s.mu.batch
	b.wrote, b.err, b.bytes, b.waits = false, nil, 0, false
	err := fn(b)
	if b.wrote {
		bytes := int64(bulk.Room(int(b.bytes), int(s.limit)))
		s.mu.flight = append(s.mu.flight, inFlight{lsn: s.mu.last, bytes: bytes})
		s.mu.bytes += bytes
	}
	if b.err != nil {
		err = b.err
	}
	last := s.mu.last
	switch {
	case b.waits:
		s.mu.Unlock()
		return
	case err != nil && b.wrote:
		err = backend.ErrUnknown // a part of the batch is in the log
	case err == nil && (last > s.applied() || len(s.mu.waiting) > 0):
		s.mu.waiting = append(s.mu.waiting, waiter{lsn: last, since: s.mu.sweeps, done: done})
		s.mu.Unlock()
		return
	}
	s.mu.Unlock()
	done(last, err)
}

// Submitted is how many submissions were evaluated so far.
func (s *Sequencer) Submitted() uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.mu.count
}

// MayExpire reports whether a key, or a result by id, may be due.
func (s *Sequencer) MayExpire(keys, results time.Time) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.mu.overlay != nil && s.mu.overlay.MayExpire(keys, results)
}

// MayHaveGarbage reports whether there may be collections that no key holds any more, or keys that no database has.
func (s *Sequencer) MayHaveGarbage() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.mu.overlay != nil && (s.mu.overlay.MayHaveGarbage() || s.mu.overlay.MayHaveAbandoned())
}

// Finish drops what is applied from the overlay and answers the submissions up to lsn. Only the applier calls it.
func (s *Sequencer) Finish(lsn wal.LSN) {
	s.mu.Lock()
	if s.mu.overlay != nil {
		s.mu.overlay.Applied(lsn)
	}
	n := 0
	for n < len(s.mu.waiting) && s.mu.waiting[n].lsn <= lsn {
		n++
	}
	s.done = s.takeLocked(s.done, n)
	f := 0
	for ; f < len(s.mu.flight) && s.mu.flight[f].lsn <= lsn; f++ {
		s.mu.bytes -= s.mu.flight[f].bytes
	}
	s.mu.flight = append(s.mu.flight[:0], s.mu.flight[f:]...)
	s.roomLocked()
	s.mu.Unlock()
	for i := range s.done {
		s.done[i].done(s.done[i].lsn, nil)
		s.done[i].done = nil
	}
}

// sweepEvery is the resolution of the bound on a wait.
const sweepEvery = 100 * time.Millisecond

// Sweep tells submissions that have waited for longer than limit that their outcome is unknown (R12, R13), until ctx ends. Their records stay in the log and
// may still be committed.
func (s *Sequencer) Sweep(ctx context.Context, limit time.Duration) error {
	t := time.NewTicker(sweepEvery)
	defer t.Stop()
	bound := uint64(limit/sweepEvery) + 1
	var late []waiter
	for {
		select {
		case <-t.C:
		case <-ctx.Done():
			return nil
		}
		s.mu.Lock()
		s.mu.sweeps++
		n := 0
		for n < len(s.mu.waiting) && s.mu.sweeps-s.mu.waiting[n].since > bound {
			n++
		}
		late = s.takeLocked(late, n)
		s.mu.Unlock()
		for i := range late {
			late[i].done(late[i].lsn, backend.ErrUnknown)
		}
		clear(late)
	}
}

// takeLocked moves the first n waiters into buf.
func (s *Sequencer) takeLocked(buf []waiter, n int) []waiter {
	buf = append(buf[:0], s.mu.waiting[:n]...)
	rest := copy(s.mu.waiting, s.mu.waiting[n:])
	clear(s.mu.waiting[rest:])
	s.mu.waiting = s.mu.waiting[:rest]
	return buf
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
func (s *Sequencer) Uncommitted() int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.mu.bytes
}

// Short refuses records, because the disk is nearly full, with why; nil: no more.
func (s *Sequencer) Short(why *resp.Error) { s.full.Store(why) }

// IsShort reports it.
func (s *Sequencer) IsShort() bool { return s.full.Load() != nil }

// LetFree says whether records that make room are taken all the same.
func (s *Sequencer) LetFree(yes bool) { s.mayFree.Store(yes) }

// Unwatch forgets what w watches.
func (s *Sequencer) Unwatch(w *backend.Watcher) { s.watches.Remove(w) }
