package replicate

import "sync/atomic"

// SenderTotals are counters since a Sender was created.
type SenderTotals struct {
	Resumed   uint64 // streams that continued a standby's log without a snapshot
	Snapshots uint64 // transfers that were begun
	// Of these, the ones for a standby whose log had records.
	FailedResumes uint64
	Bytes         uint64 // sent on all streams
}

type senderTotals struct{ resumed, snapshots, failedResumes, bytes atomic.Uint64 }

// Totals returns the counters.
func (s *Sender) Totals() SenderTotals {
	t := &s.totals
	return SenderTotals{Resumed: t.resumed.Load(), Snapshots: t.snapshots.Load(), FailedResumes: t.failedResumes.Load(), Bytes: t.bytes.Load()}
}

// countTransfer counts the step that a standby's stream is about to take.
func (st *senderStream) countTransfer(op Op) {
	first := !st.transferred
	st.transferred = st.transferred || op == OpStream || op == OpSnapshot
	switch t := &st.s.totals; {
	case st.hello.Purpose != Follow:
	case op == OpStream && first:
		t.resumed.Add(1)
	case op == OpSnapshot:
		t.snapshots.Add(1)
		if first && st.hello.End.LSN != 0 {
			t.failedResumes.Add(1)
		}
	}
}

// BytesReceived returns the bytes that r has read from all its streams.
func (r *Receiver) BytesReceived() uint64 { return r.received.Load() }
