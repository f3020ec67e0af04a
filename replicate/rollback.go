package replicate

import (
	"fmt"

	"repld/wal"
)

// This file detects VM rollbacks. Only one process writes an epoch, and it only appends. A
// restarted process starts a new epoch, so frames that it sent but did not sync can be lost, but
// are never replaced within the epoch. Of two logs that end in the same epoch, one is therefore a
// prefix of the other.
//
// If they diverge instead, the epoch holder's machine was rolled back, memory included. The
// holder's log was then written later, without the writes acknowledged before the rollback, so it
// must be discarded however long it is (R1, R11).
//
// The holder detects this from a standby that follows it, from a candidate that tries to copy its
// log, or, as a candidate, from the responses to its fence request.

// Rewritten reports whether h does not contain end, the end of another log, although it ends in the
// same epoch and is at least as long. Note that an epoch number may have been reused; see
// Progress.Forgot.
func Rewritten(h History, end wal.Position) bool {
	reaches := func() bool { own := h.End(); return own.Epoch == end.Epoch && own.LSN >= end.LSN }
	if !reaches() {
		return false
	}
	at, err := h.PositionAt(end.LSN)
	return err == nil && at != end && reaches() // h may have been truncated concurrently
}

// Compare checks the end of a standby's log against the records that this process wrote in an epoch
// in which that standby acked. If they diverge, it calls OnSetBack and returns an error.
func (s *Sender) Compare(standby string, end wal.Position) error {
	if s.ackedInEpoch(standby, end.Epoch) && Rewritten(s.o.Log, end) {
		return s.reportRollback(standby, end)
	}
	return nil
}

// ackedInEpoch reports whether a standby has acked to this process as the active of epoch.
func (s *Sender) ackedInEpoch(standby string, epoch wal.Epoch) bool {
	s.mu.Lock()
	b := s.standbys[standby]
	s.mu.Unlock()
	if b == nil {
		return false
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.epoch == epoch && b.acked > 0
}

func (s *Sender) reportRollback(standby string, end wal.Position) error {
	err := fmt.Errorf("%s has the log up to %v, which %s wrote but no longer has: its machine was rolled back to an earlier state; reseed it, and promote another node", standby, end, s.o.Node)
	s.o.OnSetBack(err)
	return err
}

// detectRollback applies Progress.Forgot to this stream. For a following standby, the result is
// valid only while the stream's epoch is current. Frames that an earlier process run sent but did
// not sync are legitimately missing in the next epoch, which may have started while MayServe was
// waiting.
func (st *senderStream) detectRollback(next Action) bool {
	if end := st.hello.End; st.standby == nil {
		return st.o.WasActive(end.Epoch) && st.progress.Forgot(next, end.Epoch, st.s.ackedInEpoch(st.peer.Node, end.Epoch)) && Rewritten(st.o.Log, end)
	}
	return st.progress.Forgot(next, st.epoch, st.hadAcked) && st.o.Fence.Epoch() == st.epoch
}
