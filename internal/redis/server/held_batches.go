package server

import (
	"context"
	"slices"
	"time"

	"repld/internal/redis/ending"
	"repld/internal/redis/forward"
	"repld/wal"
)

// Limits of the batches of one session that wait for their commit.
const (
	maxHeldBatches = 64
	maxHeldBytes   = replyBytes
)

// maxPostponedBytes limits the copied arguments of the reads that wait behind those batches.
const maxPostponedBytes = 16 << 10

// heldBatches lets a session evaluate its next batch while earlier ones commit, so that a single
// connection can keep the log busy.
//
// A batch that was evaluated can only succeed or have an unknown outcome. If nothing but its
// replies depends on which, they are held here and the session goes on. Only a batch for the
// sequencer may follow at once, because only there do commands see uncommitted writes. Any other
// batch waits until nothing is held. Reads that wait join a write that arrives behind them, so that
// they do not keep it from the log. Results are settled in the order of the batches, so a refusal
// is handled only after all earlier replies (R13, R17).
type heldBatches struct {
	s           *Session
	queue       []heldBatch // oldest first
	bytes       int         // length of their output
	recordBytes int         // memory of their records
	ahead       bool        // the session's submission was made behind them, and is not settled
	// Results that were signaled and are not settled. A refusal can overtake earlier results.
	signals int
	settled []byte    // replies that the client gets before the session's output
	spare   []*result // for reuse
}

// heldBatch is what remains of an evaluated batch until its result arrives.
type heldBatch struct {
	result      *result
	epoch       wal.Epoch
	output      []byte
	uncommitted []heldReply // the replies in output that depend on the result
	requests    []timedRequests
	wroteRecord bool
	recordBytes int
}

type heldReply struct {
	from, to int
	effects  bool
}

// pending reports whether the session waits for a result of these batches or of the next one.
func (h *heldBatches) pending() bool { return len(h.queue) > 0 || h.ahead }

// HoldBatch implements [conn.Session].
func (s *Session) HoldBatch() bool {
	switch s.nextAction() {
	case actHold:
		s.held.holdSubmission()
		return true
	case actNeedInput:
		return true // the last input had no complete command
	case actConfirm, actRead:
		return s.held.postponeReads()
	default:
		return false
	}
}

// postponeReads makes a batch of reads the beginning of the next one, and reports whether it could.
// They then run as if they had arrived together with the next input. Without a write in that, they
// stay out of the sequencer, where they would depend on the commits of other clients.
func (h *heldBatches) postponeReads() bool {
	s, b := h.s, &h.s.batch
	if len(b.deferred) > 0 || s.input.err != nil || !b.onlyReadsData() || !h.mayReadAhead() {
		return false
	}
	if s.input.buffer.Buffered() >= smallRequest {
		return false // more of this request needs memory from the budget; see admitInput
	}
	if !b.copyArguments(maxPostponedBytes) { // more input would overwrite them
		return false
	}
	b.deferRest()
	return true
}

// mayReadAhead reports whether the session may take input before its results have arrived.
func (h *heldBatches) mayReadAhead() bool {
	s := h.s
	return s.end.Allows(ending.Start) && !s.HasPushRequest() && !s.srv.opts.Memory.Pressed()
}

// canHold reports whether the submission in flight can join the queue.
func (h *heldBatches) canHold() bool {
	s := h.s
	switch {
	case s.batch.mayBlockOnKey(): // the sequencer may own the session
		return false
	case len(s.batch.deferred) > 0 || s.batch.unfinished() || s.input.err != nil:
		return false
	case len(h.queue) == maxHeldBatches || h.bytes+s.out.Len() > maxHeldBytes:
		return false
	}
	return h.mayReadAhead() && h.onlyRepliesDependOnResult()
}

// onlyRepliesDependOnResult reports whether the submission in flight can be held.
func (h *heldBatches) onlyRepliesDependOnResult() bool {
	s, sub := h.s, &h.s.submission
	if s.uploads.inFlight || len(s.uploads.list) > 0 {
		return false
	}
	if !sub.evaluated || sub.result.arrived.Load() || sub.panicked != nil || len(s.published.messages) > 0 ||
		s.tracker.subscriber != nil || s.AcceptsPush() || s.batch.hasLargeData || s.writeBlock != nil {
		return false
	}
	return !slices.ContainsFunc(s.batch.entries, func(e batchEntry) bool {
		return e.receipt || e.changesConn || e.db != sub.db
	})
}

// holdSubmission moves the replies and the result of the submission into the queue.
func (h *heldBatches) holdSubmission() {
	s, sub := h.s, &h.s.submission
	b := heldBatch{result: sub.result, epoch: sub.epoch, output: slices.Clone(s.out.Bytes()), wroteRecord: s.batch.wroteRecord()}
	for i := range s.batch.entries {
		if e := &s.batch.entries[i]; !e.quiet && !e.local {
			b.uncommitted = append(b.uncommitted, heldReply{e.from, e.to, e.effects})
		}
	}
	b.recordBytes = s.memory.unapplied - h.recordBytes
	h.recordBytes += b.recordBytes
	h.queue, h.bytes, h.ahead = append(h.queue, b), h.bytes+len(b.output), false
	if n := len(h.spare); n > 0 {
		sub.result, h.spare = h.spare[n-1], h.spare[:n-1]
	} else {
		sub.result = newResult(sub)
	}
	sub.inFlight = false
	s.out.Reset(keepOutput)
	s.finishBatch()
	h.queue[len(h.queue)-1].requests = s.timer.takeUnsent()
}

// SubmitAhead implements [conn.Session].
func (s *Session) SubmitAhead(ctx context.Context) {
	if s.nextAction() == actSubmit {
		s.held.ahead = true
		s.submission.start(ctx)
	}
}

// settle is called for each signaled result, and settles those whose turn has come. confirmed says
// that this node is known to be still the active.
func (h *heldBatches) settle(confirmed bool) {
	h.signals++
	for h.signals > 0 && len(h.queue) > 0 && h.queue[0].result.arrived.Load() {
		r := h.queue[0].result
		h.release(r.err == nil && (confirmed || h.s.srv.opts.Backend.ConfirmActive()))
		r.arrived.Store(false)
		h.signals, h.spare = h.signals-1, append(h.spare, r)
	}
	if h.signals > 0 && len(h.queue) == 0 {
		h.signals, h.ahead = 0, false
		h.s.submission.settle(confirmed)
	}
}

// release takes the oldest batch from the queue, and adds its replies to those that are settled.
func (h *heldBatches) release(committed bool) {
	s, b := h.s, h.queue[0]
	h.queue, h.bytes = slices.Delete(h.queue, 0, 1), h.bytes-len(b.output)
	h.recordBytes -= b.recordBytes
	s.memory.unapplied -= b.recordBytes
	s.memory.settleRecords()
	s.timer.settled = append(s.timer.settled, b.requests...)
	if b.result.arrived.Load() {
		s.lastWrite = forward.LastWritePos{Epoch: b.epoch, LSN: b.result.LSN}
		s.submission.resultTime = b.result.at
	}
	s.info.LastActive.Store(time.Now().UnixNano()) // the connection is idle from the reply on
	if committed {
		s.lastBatch.LSN, s.lastBatch.wroteRecord = b.result.LSN, b.wroteRecord
		h.settled = append(h.settled, b.output...)
		return
	}
	s.srv.stats.Unknown.Add(1)
	s.srv.opts.Logger.Warn("write outcome unknown", "client", s.info.ID)
	at := 0
	for _, r := range b.uncommitted {
		h.settled = append(append(h.settled, b.output[at:r.from]...), "-"+unknownReply(r.effects)+"\r\n"...)
		at = r.to
	}
	h.settled = append(h.settled, b.output[at:]...)
}

// abandon reports the outcome of all held batches as unknown. It returns whether the session has a
// submission behind them.
func (h *heldBatches) abandon() (ahead bool) {
	for len(h.queue) > 0 {
		h.release(false)
	}
	ahead, h.ahead = h.ahead, false
	return ahead
}

// clearSettled drops the settled replies after they were sent.
func (h *heldBatches) clearSettled() {
	if h.settled = h.settled[:0]; cap(h.settled) > keepOutput {
		h.settled = nil
	}
}

// takeOutput appends the session's output to the settled replies, so that one write sends both.
func (h *heldBatches) takeOutput() {
	if len(h.settled) > 0 {
		h.settled = append(h.settled, h.s.out.Bytes()...)
		h.s.out.Reset(keepOutput)
	}
}
