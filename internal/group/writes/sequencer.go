package writes

import (
	"cmp"
	"context"
	"sync"
	"sync/atomic"
	"time"

	"repld/internal/base/largevalue"
	"repld/internal/base/quiesce"
	"repld/internal/kv"
	"repld/internal/redis/backend"
	"repld/wal"
)

// Sequencer orders all writes with a single lock. Sessions evaluate their commands under it, on
// their own goroutines, and the records go directly into the log writer's pending frame.
// Submissions get their replies in LSN order, once everything that they read or wrote is applied.
// Those of clients may then wait for the [Confirmer].
//
// The lock order is mu, then the lock of the reply queue or the log writer. The applier never
// blocks on mu.
type Sequencer struct {
	// CheckRecord, if set before the first write, can refuse an evaluated record.
	CheckRecord func(*kv.Txn) error
	// CheckDataWrite, if set before the first write, can refuse the records of clients that change
	// data or try to; see [kv.Txn.GuardData].
	CheckDataWrite func(kv.Settings) error
	// ExpiryAhead, if set before the first write, returns by how much the expiry clock is ahead of
	// a clock that was set back; see [kv.ExpiryKeeper].
	ExpiryAhead func() time.Duration

	replies         replyQueue
	capacityTimeout time.Duration // how long a submission waits for capacity
	quiescence      *quiesce.Signal
	watches         backend.WatchTable
	nearlyFull      chan struct{} // capacity 1
	disk            diskState
	writer          atomic.Pointer[wal.Writer]   // not nil while the gate is open or paused
	evaluator       atomic.Pointer[kv.Evaluator] // mu.overlay, for LookAhead

	clientSubmissions atomic.Uint64
	internalTime      atomic.Int64 // see Usage
	clientDelay       atomic.Int64 // see DelayClients

	endingWaits sync.Map // set of the *backend.Waiter whose end is not reported yet; see EndWait

	overtaking sync.RWMutex // held while lockFirst waits for mu
	overtaken  atomic.Bool  // overtaking is held
	heldLong   atomic.Bool  // trySpinLock has given up since the last submission began

	mu struct {
		sync.Mutex
		gate    gateState
		epoch   wal.Epoch
		refusal error             // error for submissions while the gate is closed
		kept    error             // error for clients, set by BlockClients; otherwise nil
		frozen  bool              // see SetFrozen
		resumed chan struct{}     // closed when a pause ends
		overlay *kv.Evaluator     // effects in the log that are not applied yet
		last    wal.LSN           // last record that was appended
		batch   sequence          // the evaluation in progress
		waits   backend.WaitTable // commands that are blocked on keys
	}
}

// source is who makes a submission.
type source uint8

const (
	fromClient source = iota
	fromGroup
	fromJob // see lockFirst
)

type gateState uint8

const (
	gateClosed gateState = iota
	gatePaused
	gateOpen
)

func NewSequencer(applied func() wal.LSN, limit int64, wait time.Duration, refusal error, quiescence *quiesce.Signal) *Sequencer {
	s := &Sequencer{replies: replyQueue{applied: applied, limit: limit}, capacityTimeout: wait, quiescence: quiescence}
	s.mu.refusal = refusal
	s.mu.batch.s = s
	s.nearlyFull = make(chan struct{}, 1)
	return s
}

// StartEpoch gives the sequencer the log writer of a new epoch. The gate stays paused until
// AdmitWrites is called.
func (s *Sequencer) StartEpoch(w *wal.Writer, epoch wal.Epoch, overlay *kv.Evaluator, last wal.LSN) {
	overlay.OnTouch(s.onTouch)
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.mu.gate != gateClosed {
		panic("node: sequencer started twice")
	}
	s.mu.gate, s.mu.epoch, s.mu.overlay, s.mu.last = gatePaused, epoch, overlay, last
	s.replies.beginEpoch()
	s.writer.Store(w)
	s.evaluator.Store(overlay)
	s.mu.resumed = make(chan struct{})
}

// onTouch is called for each key or whole database that a record changes.
func (s *Sequencer) onTouch(db int, key []byte, how kv.TouchKind) {
	s.watches.Touch(db, key, how, s.mu.overlay)
	s.mu.waits.Touch(db, key, how)
}

// AdmitWrites admits submissions.
func (s *Sequencer) AdmitWrites() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.mu.gate == gatePaused {
		s.mu.gate = gateOpen
		close(s.mu.resumed)
	}
}

// Pause makes new submissions wait until AdmitWrites or Stop is called. Records that are already in
// the log continue to commit.
func (s *Sequencer) Pause() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.mu.gate == gateOpen {
		s.mu.gate = gatePaused
		s.mu.resumed = make(chan struct{})
	}
}

// Stop closes the gate and tells every submission in flight that its outcome is unknown (R13). It
// returns the writer, which the caller closes, or nil if the gate was closed already (then only the
// refusal changes).
func (s *Sequencer) Stop(refusal error) *wal.Writer {
	s.mu.Lock()
	s.mu.refusal = refusal
	w := s.writer.Swap(nil)
	s.evaluator.Store(nil)
	if s.mu.gate == gatePaused {
		close(s.mu.resumed)
	}
	lost, moved := s.replies.endEpoch(), s.mu.waits.Clear()
	if s.mu.overlay != nil {
		s.mu.overlay.ReleaseCache() // the next epoch has its own
	}
	s.mu.gate, s.mu.overlay, s.mu.kept, s.mu.frozen = gateClosed, nil, nil, false
	s.watches.Invalidate()
	s.mu.Unlock()
	s.replies.fail(lost)
	for _, waited := range moved {
		waited.Done(0, backend.ErrNoLongerActive)
	}
	return w
}

// SetRefusalError sets the error that submissions receive while the gate is closed.
func (s *Sequencer) SetRefusalError(refusal error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.refusal = refusal
}

// Idle reports whether nothing is in flight: all that was appended is applied and answered.
func (s *Sequencer) Idle() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.replies.empty() && s.mu.last <= s.replies.applied()
}

// BlockClients rejects all client submissions with why and cancels blocked commands. A nil error
// admits clients again.
func (s *Sequencer) BlockClients(why error) {
	s.mu.Lock()
	s.mu.kept = why
	var waited []*backend.Waiter
	if why != nil {
		waited = s.mu.waits.Clear()
	}
	s.mu.Unlock()
	cancelWaits(waited)
}

// Submit is like backend.Backend.Submit, for the group's internal writes.
func (s *Sequencer) Submit(ctx context.Context, fn func(backend.Sequence) error, done func(wal.LSN, error)) {
	s.submit(ctx, fromGroup, fn, done)
}

// SubmitForClient implements backend.Backend.Submit.
func (s *Sequencer) SubmitForClient(ctx context.Context, fn func(backend.Sequence) error, done func(wal.LSN, error)) {
	if err := s.holdClient(ctx); err != nil {
		done(0, err)
		return
	}
	s.clientSubmissions.Add(1)
	s.submit(ctx, fromClient, fn, done)
}

// holdClient waits for what precedes each submission of a client.
func (s *Sequencer) holdClient(ctx context.Context) error {
	s.delayClient(ctx)
	return s.awaitExpiryClock(ctx)
}

// LookAhead implements backend.Backend. It neither waits for the lock nor gives up, because
// lookups under a contended lock would keep it contended.
func (s *Sequencer) LookAhead(l *kv.Lookahead) {
	if s.tryLockInTurn() {
		if s.mu.overlay != nil {
			s.mu.overlay.SelectUnknown(l)
		}
		s.mu.Unlock()
	} else if q := s.evaluator.Load(); q != nil {
		q.SelectAll(l)
	}
	l.Read()
}

func (s *Sequencer) submit(ctx context.Context, from source, fn func(backend.Sequence) error, done func(wal.LSN, error)) {
	client := from == fromClient
	if err := s.admitAndLock(ctx, from); err != nil {
		done(0, err)
		return
	}
	// s.mu is locked from here on.
	if why := s.clientRefusalLocked(ctx); client && why != nil {
		s.mu.Unlock()
		done(0, why)
		return
	}
	s.dropAppliedLocked()
	b := &s.mu.batch
	b.client = client
	b.wrote, b.err, b.bytes, b.blocked = false, nil, 0, false
	err := fn(b)
	err = cmp.Or(b.err, err)
	if client || b.wrote { // an expiry scan that finds nothing must not wake the group
		s.quiescence.Wake()
	}
	last := s.mu.last
	var wrote inflightWrite
	if b.wrote {
		wrote = inflightWrite{lsn: last, bytes: int64(largevalue.QueueCost(int(b.bytes), int(s.replies.limit)))}
	}
	switch {
	case b.blocked:
		err = nil // the reply goes through its waiter
	case err == nil:
		b.replies = append(b.replies, waiter{lsn: last, done: done, epoch: s.mu.epoch, client: client, wrote: b.wrote})
	case b.wrote:
		err = backend.ErrUnknown // a part of the batch is in the log
	}
	ready := s.replies.enqueue(wrote, b.replies)
	clear(b.replies)
	canceled := b.canceled
	b.replies, b.canceled = b.replies[:0], nil
	s.mu.Unlock()
	cancelWaits(canceled)
	s.replies.answer(ready)
	if err != nil {
		done(last, err)
	}
}

// dropAppliedLocked removes applied effects from the overlay.
func (s *Sequencer) dropAppliedLocked() {
	if s.mu.overlay != nil {
		s.mu.overlay.MarkApplied(wal.LSN(s.replies.finished.Load()))
	}
}

// ReplyUpTo answers the submissions up to lsn. Only the applier calls it.
func (s *Sequencer) ReplyUpTo(lsn wal.LSN) {
	s.replies.replyUpTo(lsn)
	if s.mu.TryLock() { // otherwise the next submission does it
		s.dropAppliedLocked()
		s.mu.Unlock()
	}
}

// TimeOutWaiters tells submissions that have waited for longer than limit that their outcome is
// unknown (R12, R13), until ctx ends. Their records stay in the log and may still be committed.
func (s *Sequencer) TimeOutWaiters(ctx context.Context, limit time.Duration) error {
	s.replies.timeOutWaiters(ctx, limit, s.quiescence)
	return nil
}

// AppendDigestMark appends a digest mark and calls done when it is applied here.
func (s *Sequencer) AppendDigestMark(ctx context.Context, id string, done func(wal.LSN, error)) {
	s.Submit(ctx, func(seq backend.Sequence) error {
		_, err := seq.(*sequence).append(wal.KindMark, wal.Parts{[]byte(id)})
		return err
	}, done)
}

// SetCommitted passes the committed LSN to the log writer.
func (s *Sequencer) SetCommitted(lsn wal.LSN) {
	if w := s.writer.Load(); w != nil {
		w.Progress(lsn)
	}
}

// UnappliedBytes returns the size in bytes of the records that are in the log but not applied.
func (s *Sequencer) UnappliedBytes() int64 { return s.replies.bytes.Load() }

// Unwatch removes all watches of w.
func (s *Sequencer) Unwatch(w *backend.Watcher) { s.watches.Remove(w) }

// WatchedKeys returns the number of keys that clients watch. It does not take the sequencer lock.
func (s *Sequencer) WatchedKeys() int { return s.watches.Keys() }
