package replicate

import (
	"fmt"

	"repld/wal"
)

// One process writes an epoch, and only appends to it: a process that starts begins another one, so what it sent and did not sync is lost, but never replaced within the epoch. Therefore, of two
// logs that end in one epoch, one continues the other. Where they part instead, the holder's machine was set back with its memory. The holder's copy is then the later one, written without
// knowledge of what was acked, and however long it is, it gives way (R1, R11).
//
// The holder finds that out from a standby that follows it, from a candidate that would copy its log, and as a candidate from the answers to its fence.

// Rewritten reports whether h ends in the epoch in which another log ends, reaches as far, and yet does not contain that end. The number of an epoch may have been used twice: see Progress.Forgot.
func Rewritten(h History, end wal.Position) bool {
	reaches := func() bool { own := h.End(); return own.Epoch == end.Epoch && own.LSN >= end.LSN }
	if !reaches() {
		return false
	}
	at, err := h.PositionAt(end.LSN)
	return err == nil && at != end && reaches() // it may have been cut meanwhile
}

// Compare holds the end of a standby's log against what this process wrote while that standby acked to it. If they part it calls OnSetBack, and returns why.
func (s *Sender) Compare(standby string, end wal.Position) error {
	if s.ackedIn(standby, end.Epoch) && Rewritten(s.o.Log, end) {
		return s.setBack(standby, end)
	}
	return nil
}

// ackedIn reports whether a standby has acked to this process as the active of epoch.
func (s *Sender) ackedIn(standby string, epoch wal.Epoch) bool {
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

func (s *Sender) setBack(standby string, end wal.Position) error {
	err := fmt.Errorf("%s has the log up to %v, which %s wrote but no longer has: its machine was rolled back to an earlier state; reseed it, and promote another node", standby, end, s.o.Node)
	s.o.OnSetBack(err)
	return err
}

// forgot is Progress.Forgot for this stream. For a standby that follows it holds only while the stream's epoch lasts: what an earlier life sent and did not sync is rightly gone in the next one, which
// may have begun while MayServe waited.
func (st *served) forgot(next Action) bool {
	if end := st.hello.End; st.standby == nil {
		return st.o.WasActive(end.Epoch) && st.progress.Forgot(next, end.Epoch, st.s.ackedIn(st.peer.Node, end.Epoch)) && Rewritten(st.o.Log, end)
	}
	return st.progress.Forgot(next, st.epoch, st.hadAcked) && st.o.Fence.Epoch() == st.epoch
}
