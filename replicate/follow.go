package replicate

import (
	"errors"
	"fmt"
	"time"

	"repld/internal/base/failpoint"
	"repld/snapshot"
	"repld/wal"
)

// exchangeHello sends the hello message and handles the response. The sender's epoch is persisted
// before anything else is sent (R3).
func (f *receiverStream) exchangeHello() error {
	log := f.o.Log
	h := hello{
		Group: f.o.Group, Node: f.o.Node, Epoch: f.o.Fence.Epoch(), Start: log.Start(), End: log.End(),
		Applied: f.o.Applied(), Voter: f.o.Voter(), Purpose: f.purpose, Until: f.until,
	}
	f.epoch = h.Epoch // until the welcome names another
	if err := f.out.send(msgHello, h); err != nil {
		return err
	}
	t, b, err := f.in.next()
	if err != nil {
		return err
	}
	if t == msgReject {
		return f.handleReject(b)
	}
	if t != msgWelcome {
		return fmt.Errorf("%w: message type %d instead of welcome", ErrProtocol, t)
	}
	w, err := decodeJSON[welcome](b)
	if err == nil {
		err = w.check()
	}
	if err != nil {
		return err
	}
	return f.handleWelcome(w)
}

func (f *receiverStream) handleWelcome(w welcome) error {
	f.epoch, f.holder = w.Epoch, w.Holder
	if e := f.o.Fence.Epoch(); w.Epoch < e {
		return f.rejectStale(e)
	}
	switch f.purpose {
	case Follow:
		if w.Holder != w.Node || w.Node != f.source {
			return f.rejectSender(fmt.Sprintf("%s serves epoch %d, which %q holds", w.Node, w.Epoch, w.Holder))
		}
		if err := f.o.Fence.Observe(w.Epoch, w.Holder, w.Sync); err != nil {
			return fmt.Errorf("observe epoch %d of %s: %w", w.Epoch, w.Holder, err)
		}
		f.sync, f.target = w.Sync.Version, w.End
	case FastForward:
		// This node has already fenced the source. A promotion must not adopt another epoch as a
		// side effect.
		if w.Epoch != f.o.Fence.Epoch() {
			return f.rejectSender(fmt.Sprintf("%s is in epoch %d", w.Node, w.Epoch))
		}
		// The source lost its disk after granting the epoch. Its log is now older than ours and
		// must not replace it.
		if w.End < f.until.LSN {
			return f.rejectSender(fmt.Sprintf("the log of %s ends at LSN %d, but had previously reached %s", w.Node, w.End, f.until))
		}
		f.target = f.until.LSN
	}
	if err := f.checkEpoch(); err != nil {
		return err
	}
	f.r.updateStatus(func(s *ReceiverStatus) {
		s.Epoch, s.Committed, s.End, s.Heard = w.Epoch, w.Committed, w.End, time.Now()
	})
	f.o.Logger.Info("stream accepted", "source", f.source, "purpose", f.purpose, "epoch", f.epoch, "end", w.End)
	return nil
}

// rejectSender rejects a sender that is not a valid source, such as one that serves an epoch it
// does not hold.
func (f *receiverStream) rejectSender(message string) error {
	f.reject(CodeUnrelated, message, f.o.Fence.Epoch(), f.o.Fence.Holder())
	return &RefusedError{Peer: f.source, Code: CodeUnrelated, Message: message}
}

func (f *receiverStream) handleReject(b []byte) error {
	r, err := decodeJSON[reject](b)
	if err != nil {
		return err
	}
	if r.Epoch > f.o.Fence.Epoch() {
		return &StaleEpochError{Epoch: r.Epoch, Holder: r.Holder, Ours: true}
	}
	return &RefusedError{Peer: f.source, Code: r.Code, Message: r.Message}
}

// handleFrame adds a frame to the batch.
func (f *receiverStream) handleFrame(b []byte) error {
	fr, err := wal.DecodePadded(b, f.o.MaxFrameBytes)
	if err != nil {
		return fmt.Errorf("%w: frame from %s: %w", ErrProtocol, f.source, err)
	}
	if fr.Epoch > f.epoch {
		return fmt.Errorf("%w: frame of epoch %d on a stream of epoch %d", ErrProtocol, fr.Epoch, f.epoch)
	}
	f.batch = append(f.batch, fr)
	f.batchBytes += len(b)
	return nil
}

// batchIsComplete reports whether the batch must be appended before the next message is read. One
// fsync covers all frames that have arrived, whatever notices lie between them. A slow disk would
// otherwise never catch up.
func (f *receiverStream) batchIsComplete() bool {
	if len(f.batch) == 0 {
		return false
	}
	t, n, arrived := f.in.peekArrived()
	continues := t == msgFrame || t == msgHeartbeat || t == msgSync
	return !arrived || !continues || f.batchBytes+n > f.o.BatchBytes
}

// appendAndAck makes the batch durable and acks it. The epoch was checked when the last message was
// received (R4), and is checked again before the ack; see Receiver.Run.
func (f *receiverStream) appendAndAck() error {
	last := f.batch[len(f.batch)-1]
	if err := f.checkSpaceToCatchUp(); err != nil {
		return err
	}
	f.o.BeforeAppend(f.batch)
	end, err := f.o.Log.AppendFrames(f.batch)
	clear(f.batch)
	f.batch, f.batchBytes = f.batch[:0], 0
	if err != nil {
		return f.classifyAppendError(err)
	}
	failpoint.Hit(failpoint.BeforeAck)
	f.known = end.LSN
	f.o.OnAppended(end)
	if err := f.checkEpoch(); err != nil {
		return err
	}
	return f.reportProgress(last.Committed, last.Time)
}

// minCopyBytes is how much log a node must lack for its catch-up to count as a copy.
const minCopyBytes = 1 << 20

// checkSpaceToCatchUp gives a copy that is made from the log the disk budget of a snapshot. The
// frames need their space twice, in the log and in the state. A voter always accepts them, because
// commits may depend on it, and so does a node that lacks little to become one.
func (f *receiverStream) checkSpaceToCatchUp() error {
	if f.o.CatchUpHeadroom == nil || f.purpose != Follow || f.o.Voter() {
		return nil
	}
	first, last := f.batch[0].First, f.batch[len(f.batch)-1].Last()
	bytesPerRecord := float64(f.batchBytes) / float64(last-first+1)
	headroom := f.o.CatchUpHeadroom()
	if headroom == 0 || float64(max(f.target, last)-first+1)*bytesPerRecord < minCopyBytes {
		return nil
	}
	return snapshot.CheckSpace(f.o.FS, f.o.FS.PathDir(f.o.IncomingDir), 2*int64(f.batchBytes)+headroom)
}

// classifyAppendError distinguishes protocol errors from local failures. A correct sender never
// sends frames that do not continue our log.
func (f *receiverStream) classifyAppendError(err error) error {
	for _, bad := range []error{wal.ErrGap, wal.ErrDiverged, wal.ErrStaleEpoch, wal.ErrCorrupt, wal.ErrTooLarge} {
		if errors.Is(err, bad) {
			return fmt.Errorf("%w: frames from %s: %w", ErrProtocol, f.source, err)
		}
	}
	return fmt.Errorf("append frames from %s: %w", f.source, err)
}

// reportProgress makes this node a voter if it has caught up, sends an ack, and reports the
// committed LSN.
func (f *receiverStream) reportProgress(committed wal.LSN, at time.Time) error {
	durable := f.o.Log.Durable()
	if err := f.maybeBecomeVoter(durable.LSN); err != nil {
		return err
	}
	if err := f.ack(durable.LSN); err != nil {
		return err
	}
	failpoint.Hit(failpoint.AfterAck)
	f.reportCommitted(committed, at, durable.LSN)
	return f.maybeFinishFastForward(durable)
}

// maybeBecomeVoter makes this node a data voter once it has everything that the sender had when it
// joined (R11). The change is persisted before an ack reports it.
func (f *receiverStream) maybeBecomeVoter(durable wal.LSN) error {
	if f.purpose != Follow || durable < f.target || f.o.Voter() {
		return nil
	}
	if err := f.o.SetVoter(true); err != nil {
		return fmt.Errorf("persist voter: %w", err)
	}
	f.o.Logger.Info("this node has caught up; its log now counts for commits and failover", "durable", durable)
	return nil
}

func (f *receiverStream) ack(durable wal.LSN) error {
	a := ack{Epoch: f.epoch, Durable: durable, Applied: f.o.Applied().LSN, Sync: f.sync, Voter: f.o.Voter()}
	if err := f.out.put(msgAck, a.encode(f.scratch[:0])); err != nil {
		return err
	}
	return f.out.flush()
}

// reportCommitted reports the committed LSN. It must only be called while streaming, because before
// that our log may have different records with the same LSNs (R7).
func (f *receiverStream) reportCommitted(committed wal.LSN, at time.Time, durable wal.LSN) {
	if committed >= f.committed {
		f.committed, f.at = committed, at
	}
	if c := min(f.committed, durable); c > f.reported {
		f.reported = c
		f.o.OnCommitted(c, f.at)
	}
	f.r.updateStatus(func(s *ReceiverStatus) { s.Committed, s.Heard = max(s.Committed, f.committed), time.Now() })
}

// maybeFinishFastForward ends a fast-forward once the log is durable up to the target LSN. It fails
// if the log has a different position there.
func (f *receiverStream) maybeFinishFastForward(durable wal.Position) error {
	if f.purpose != FastForward || durable.LSN < f.until.LSN {
		return nil
	}
	at, err := f.o.Log.PositionAt(f.until.LSN)
	if err != nil {
		return fmt.Errorf("position at %d: %w", f.until.LSN, err)
	}
	if at != f.until {
		return fmt.Errorf("fast-forward from %s: wanted %v, its log has %v", f.source, f.until, at)
	}
	if f.revoked { // it was a voter before, and has caught up with the most advanced log
		if err := f.o.SetVoter(true); err != nil {
			return fmt.Errorf("persist voter: %w", err)
		}
	}
	f.done = true
	return nil
}

func (f *receiverStream) handleHeartbeat(b []byte) error {
	h, err := decodeHeartbeat(b)
	if err != nil {
		return err
	}
	if h.Epoch != f.epoch || h.Committed > h.End {
		return fmt.Errorf("%w: heartbeat of epoch %d, committed %d, end %d", ErrProtocol, h.Epoch, h.Committed, h.End)
	}
	f.r.updateStatus(func(s *ReceiverStatus) { s.End, s.At, s.Heard = h.End, h.Wall, time.Now() })
	if f.state != StateStream {
		return nil
	}
	if len(f.batch) > 0 { // the ack of the batch answers this heartbeat too
		f.reportCommitted(h.Committed, h.Wall, f.o.Log.Durable().LSN)
		return nil
	}
	return f.reportProgress(h.Committed, h.Wall)
}

// handleSyncSet persists a new sync set before the next ack reports its version (R6).
func (f *receiverStream) handleSyncSet(b []byte) error {
	n, err := decodeJSON[syncSetNotice](b)
	if err != nil {
		return err
	}
	if n.Epoch != f.epoch || f.purpose != Follow {
		return fmt.Errorf("%w: sync set of epoch %d", ErrProtocol, n.Epoch)
	}
	if err := f.o.Fence.Observe(n.Epoch, f.holder, n.Sync); err != nil {
		return fmt.Errorf("persist sync set version %d: %w", n.Sync.Version, err)
	}
	f.sync = n.Sync.Version
	if f.state != StateStream {
		return nil
	}
	return f.ack(f.o.Log.Durable().LSN)
}
