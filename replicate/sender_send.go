package replicate

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"repld/internal/base/failpoint"
	"repld/wal"
)

// serve drives the Progress state machine until the stream ends.
func (st *senderStream) serve() error {
	act, err := st.applyProgressEvent(func(p *Progress) (Action, error) { return p.Join(st.hello.Start, st.hello.End) })
	for err == nil {
		if st.detectRollback(act) {
			return st.refuse(CodeNotServing, st.s.reportRollback(st.peer.Node, st.hello.End).Error())
		}
		if act.Op == OpSnapshot && awaitsRepair(st.o.Log) {
			return st.refuse(CodeNotServing, "its log is being repaired")
		}
		st.countTransfer(act.Op)
		switch act.Op {
		case OpProbe:
			act, err = st.probe(act.LSN)
		case OpBegin:
			act, err = st.sendBegin(act.From)
		case OpStream:
			act, err = st.streamFrames(act.From)
		case OpSnapshot:
			act, err = st.seedStandby(act.LSN, act.Reason)
		}
	}
	return err
}

// repairGrace is how long a restarted node has to reach the peers that can repair its log.
const repairGrace = 15 * time.Second

// awaitsRepair reports whether damage has just been found in a segment that the start skipped. A
// snapshot would be premature then, and would take from a lagged standby the chance of a rollback.
func awaitsRepair(log *wal.Log) bool {
	return slices.ContainsFunc(log.Segments(), func(s wal.SegmentInfo) bool {
		return s.Skipped && time.Since(s.Damaged) < repairGrace
	})
}

// applyProgressEvent applies an event to the Progress state machine.
func (st *senderStream) applyProgressEvent(event func(*Progress) (Action, error)) (Action, error) {
	st.mu.Lock()
	defer st.mu.Unlock()
	return event(st.progress)
}

func (st *senderStream) probe(lsn wal.LSN) (Action, error) {
	if err := st.w.send(msgProbe, probe{LSN: lsn}); err != nil {
		return Action{}, err
	}
	a, err := st.awaitResponse(st.o.AnswerTimeout, msgProbed)
	if err != nil {
		return Action{}, err
	}
	p, err := decodeJSON[probeResponse](a.b)
	if err != nil {
		return Action{}, err
	}
	return st.applyProgressEvent(func(m *Progress) (Action, error) { return m.Probed(p.At, p.OK) })
}

func (st *senderStream) sendBegin(from wal.Position) (Action, error) {
	b := beginNotice{From: from}
	if b.Revoke = st.retractLostAcks(from.LSN); b.Revoke {
		b.Target = st.o.Log.End().LSN
	}
	if err := st.w.send(msgBegin, b); err != nil {
		return Action{}, err
	}
	a, err := st.awaitResponse(st.o.AnswerTimeout, msgReady, msgRebuild)
	if err != nil {
		return Action{}, err
	}
	if a.t == msgRebuild {
		r, err := decodeJSON[rebuildRequest](a.b)
		if err != nil {
			return Action{}, err
		}
		return st.applyProgressEvent(func(m *Progress) (Action, error) { return m.Rebuild(r.Reason) })
	}
	st.log.Info("streaming to standby", "from", from.String(), "epoch", st.epoch)
	return a.act, nil
}

// retractLostAcks reports whether the standby, whose log matches ours up to at, has lost records
// that it acked in this epoch. If so, its acks do not count until it has them again (H2).
func (st *senderStream) retractLostAcks(at wal.LSN) bool {
	if st.standby == nil {
		return false
	}
	st.standby.mu.Lock()
	defer st.standby.mu.Unlock()
	if st.standby.stream != st || at >= st.standby.acked {
		return false
	}
	st.retractAcksLocked(at)
	return true
}

func (st *senderStream) retractAcksLocked(at wal.LSN) {
	b := st.standby
	st.log.Error("standby lost records that it had acked", "acked", b.acked, "has", at, "epoch", st.epoch)
	b.regressed = b.acked
	st.mu.Lock()
	st.status.Regressed, st.status.Counts = b.acked, false
	st.mu.Unlock()
	st.o.OnRegress(st.peer.Node, AckRetraction{Had: b.acked, Has: at, Reason: "lost acked records"})
}

// streamFrames sends heartbeats and the frames after from, until the stream ends or the next frame
// is unavailable.
func (st *senderStream) streamFrames(from wal.Position) (Action, error) {
	r, err := st.o.Log.NewReader(from.LSN)
	if st.needsSnapshot(err) {
		return st.applyProgressEvent(func(m *Progress) (Action, error) { return m.Trimmed(), nil })
	}
	if err != nil {
		return Action{}, err
	}
	defer r.Close()
	st.sentCommitted = 0
	var due <-chan time.Time // fires when a new committed LSN must be sent
	for {
		sent, err := st.sendFrames(r)
		if st.needsSnapshot(err) {
			return st.applyProgressEvent(func(m *Progress) (Action, error) { return m.Trimmed(), nil })
		}
		if err != nil {
			return Action{}, err
		}
		st.trackCatchUp(sent)
		var wake <-chan struct{} = r.Notify()
		if sent {
			wake = closedChan // there may be more frames, so do not block
		}
		select {
		case <-st.done:
			return Action{}, st.stopReason()
		case <-wake:
		case <-st.commitCh:
			if due == nil {
				due = time.After(st.o.CommitDelay)
			}
		case <-due:
			due = nil
			if err := st.sendCommitted(); err != nil {
				return Action{}, err
			}
		case <-st.syncCh:
			if err := st.sendSyncSet(); err != nil {
				return Action{}, err
			}
		case <-st.heartbeatTicker.C:
			if err := st.heartbeat(); err != nil {
				return Action{}, err
			}
		case a := <-st.responses:
			return Action{}, fmt.Errorf("%w: message type %d while streaming", ErrProtocol, a.t)
		}
	}
}

// needsSnapshot reports whether err means that the next frame is trimmed or corrupt in our log, so
// that the standby needs a snapshot.
func (st *senderStream) needsSnapshot(err error) bool {
	if errors.Is(err, wal.ErrCorrupt) {
		st.log.Error("log is damaged where a standby needs it", "error", err)
		return true
	}
	return errors.Is(err, wal.ErrTrimmed)
}

// closedChan is always ready to receive from.
var closedChan = func() <-chan struct{} {
	ch := make(chan struct{})
	close(ch)
	return ch
}()

// sendFrames sends the available frames, up to BatchBytes, in as few writes as the buffer allows.
// It reports whether there were any.
func (st *senderStream) sendFrames(r *wal.Reader) (bool, error) {
	bytes := 0
	for bytes < st.o.BatchBytes {
		f, err := r.TryNext()
		if err != nil {
			if bytes > 0 { // flush the buffer first; the next call gets the error again
				break
			}
			return false, err
		}
		if f == nil {
			break
		}
		if bytes == 0 {
			st.s.ages.observe(st.o.Log.End(), time.Now())
			if err := st.checkEpoch(); err != nil {
				return false, err
			}
		}
		if err := st.putFrame(f); err != nil {
			return false, err
		}
		bytes += len(f.Bytes)
	}
	if bytes == 0 {
		return false, nil
	}
	if st.o.Committed() > st.sentCommitted { // piggybacks on the same write
		if err := st.putHeartbeat(); err != nil {
			return false, err
		}
	}
	failpoint.Hit(failpoint.SendFrames)
	if err := st.w.flush(); err != nil {
		return false, err
	}
	st.mu.Lock()
	st.status.BytesSent = st.w.sent
	st.mu.Unlock()
	if st.backlog() > st.o.BulkBacklog {
		if err := st.waitForAcks(); err != nil {
			return true, err
		}
		return true, st.throttleBulk(bytes)
	}
	return true, nil
}

func (st *senderStream) putFrame(f *wal.Frame) error {
	st.mu.Lock()
	// Record the frame before writing it, because the ack may arrive before the write returns.
	err := st.progress.SentFrame(f.Prev, f.End(), f.First)
	size := float64(len(f.Bytes)) / float64(max(1, f.Count))
	if st.avgRecordBytes == 0 {
		st.avgRecordBytes = size
	}
	st.avgRecordBytes += (size - st.avgRecordBytes) / 64
	st.mu.Unlock()
	if err != nil {
		return err
	}
	st.sentCommitted = max(st.sentCommitted, f.Committed)
	return st.w.put(msgFrame, f.Bytes)
}

// backlog estimates the bytes of log that were not sent yet.
func (st *senderStream) backlog() int64 {
	st.mu.Lock()
	defer st.mu.Unlock()
	sent, end := st.progress.Sent().LSN, st.o.Log.End().LSN
	if end <= sent {
		return 0
	}
	return int64(float64(end-sent) * st.avgRecordBytes)
}

// pause sleeps for d while sending heartbeats.
func (st *senderStream) pause(d time.Duration) error {
	if d <= 0 {
		return nil
	}
	t := time.NewTimer(d)
	defer t.Stop()
	for {
		select {
		case <-t.C:
			return nil
		case <-st.done:
			return st.stopReason()
		case <-st.heartbeatTicker.C:
			if err := st.heartbeat(); err != nil {
				return err
			}
		}
	}
}

// awaitResponse waits up to limit for a response of one of the given types, while sending
// heartbeats.
func (st *senderStream) awaitResponse(limit time.Duration, types ...msgType) (response, error) {
	t := time.NewTimer(limit)
	defer t.Stop()
	for {
		select {
		case a := <-st.responses:
			for _, want := range types {
				if a.t == want {
					return a, nil
				}
			}
			return a, fmt.Errorf("%w: unexpected message type %d", ErrProtocol, a.t)
		case <-st.done:
			return response{}, st.stopReason()
		case <-t.C:
			return response{}, fmt.Errorf("no answer within %v", limit)
		case <-st.heartbeatTicker.C:
			if err := st.heartbeat(); err != nil {
				return response{}, err
			}
		}
	}
}

func (st *senderStream) sendCommitted() error {
	if st.o.Committed() <= st.sentCommitted {
		return nil // already sent with a frame
	}
	if err := st.putHeartbeat(); err != nil {
		return err
	}
	return st.w.flush()
}

// sendSyncSet announces the newest sync set, if the standby does not know it yet.
func (st *senderStream) sendSyncSet() error {
	set := st.s.syncSet()
	if set.Version == st.sentSyncVersion || st.hello.Purpose != Follow {
		return nil
	}
	if err := st.checkEpoch(); err != nil {
		return err
	}
	st.sentSyncVersion = set.Version
	return st.w.send(msgSync, syncSetNotice{Epoch: st.epoch, Sync: set})
}

// heartbeat checks that this node may still serve the stream, and sends a heartbeat.
func (st *senderStream) heartbeat() error {
	if err := st.checkEpoch(); err != nil {
		return err
	}
	if err := st.o.MayServe(st.hello.Purpose); err != nil {
		return st.refuse(CodeNotServing, err.Error())
	}
	if err := st.putHeartbeat(); err != nil {
		return err
	}
	return st.w.flush()
}

func (st *senderStream) putHeartbeat() error {
	end := st.o.Log.End().LSN
	h := heartbeat{Epoch: st.epoch, Committed: min(st.o.Committed(), end), End: end, Wall: time.Now()}
	st.sentCommitted = max(st.sentCommitted, h.Committed)
	return st.w.put(msgHeartbeat, h.encode(st.scratch[:0]))
}
