package replicate

import (
	"errors"
	"fmt"

	"repld/wal"
)

// ProgressState is the replication state of a standby, as tracked by its sender.
type ProgressState string

const (
	// StateProbe means that the sender is searching for the last position common to both logs.
	StateProbe ProgressState = "probe"
	// StateStream means that the standby's log is a prefix of the sender's, and frames are being
	// sent.
	StateStream ProgressState = "stream"
	// StateSnapshot means that the standby is being seeded, because the records it needs have been
	// trimmed or its state contains writes that are not in the new history.
	StateSnapshot ProgressState = "snapshot"
)

// History is the view of the local log that Progress needs. *wal.Log implements it.
type History interface {
	Start() wal.Position
	End() wal.Position
	PositionAt(lsn wal.LSN) (wal.Position, error)
}

// Op is the next operation that the sender must perform.
type Op string

// The operations of an Action.
const (
	OpProbe    Op = "probe"    // ask the standby for its greatest frame end at or below Action.LSN
	OpBegin    Op = "begin"    // tell the standby that streaming will start after Action.From
	OpStream   Op = "stream"   // stream the frames after Action.From
	OpSnapshot Op = "snapshot" // seed the standby, then Join again
)

// Action is the sender's next step for a standby.
type Action struct {
	Op     Op
	LSN    wal.LSN // OpProbe: the LSN to probe; OpSnapshot: the minimum snapshot LSN
	From   wal.Position
	Reason string // why a snapshot is needed
}

// String formats the action as in the test transcripts.
func (a Action) String() string {
	switch a.Op {
	case OpProbe:
		return fmt.Sprintf("probe lsn=%d", a.LSN)
	case OpSnapshot:
		return "snapshot: " + a.Reason
	}
	return fmt.Sprintf("%s from=%v", a.Op, a.From)
}

// Progress is the sender's state machine for one standby, modeled on tracker.Progress in
// etcd-io/raft. It does no I/O except through History, and is not safe for concurrent use.
//
//	         Join                      Probed, Joined at the end
//	────────────────────► StateProbe ───────────── begin/ready ───────────► StateStream
//	                       ▲      │                                            │
//	                  Join │      │ no common position, or Rebuild             │ Trimmed
//	                       │      ▼                                            │
//	                     StateSnapshot ◄───────────────────────────────────────┘
//
// Because of the hash chain, two logs that share a position (LSN, hash) also share everything
// before it. A binary search over LSNs therefore finds the last common frame end in about log2(n)
// probes.
type Progress struct {
	h     History
	state ProgressState
	// State of the binary search. low is the highest LSN known to be common, and high is the
	// highest that may be. If known is true, best is the last common position found.
	start         wal.LSN // start of the standby's log
	end           wal.LSN
	best          wal.Position
	known         bool
	low, high     wal.LSN
	probeLSN      wal.LSN
	beginPos      *wal.Position
	divergedEpoch wal.Epoch // epoch of the standby's end, if that end is not in our log
	// While streaming, sent and durable are the ends of the frames sent and acked.
	sent    wal.Position
	durable wal.LSN
}

// NewProgress returns the progress of a standby that has not joined yet.
func NewProgress(h History) *Progress { return &Progress{h: h, state: StateProbe} }

// State returns the state.
func (p *Progress) State() ProgressState { return p.state }

// Sent returns the end of the last frame sent.
func (p *Progress) Sent() wal.Position { return p.sent }

// Durable returns the highest LSN that the standby has acked on this stream.
func (p *Progress) Durable() wal.LSN { return p.durable }

// Join restarts the search with the given bounds of the standby's log. It is called when a stream
// opens and after a snapshot has been installed.
func (p *Progress) Join(start, end wal.Position) (Action, error) {
	*p = Progress{h: p.h, state: StateProbe, start: start.LSN, end: end.LSN}
	own := p.h.Start()
	if end.LSN < own.LSN {
		return p.requestSnapshot(fmt.Sprintf("log starts after %d, standby ends at %d", own.LSN, end.LSN)), nil
	}
	at, err := p.h.PositionAt(end.LSN)
	switch {
	case errors.Is(err, wal.ErrTrimmed):
		return p.requestSnapshot("log was trimmed while joining"), nil
	case errors.Is(err, wal.ErrCorrupt):
		// Another copy may repair it, but the standby might be the only other one.
		return p.requestSnapshotAtLeast(p.end, fmt.Sprintf("no common position can be read: %v", err)), nil
	case err != nil:
		return Action{}, err
	case at == end:
		return p.beginStreamAt(end), nil
	}
	p.divergedEpoch = end.Epoch
	p.low, p.high = max(start.LSN, own.LSN), min(end.LSN, p.h.End().LSN)
	if p.low == 0 { // every log begins at the zero position
		p.known = true
	}
	return p.nextSearchAction()
}

// Forgot reports whether performing next would remove records from the standby that this node wrote
// as the active of epoch. A restarted process always starts a new epoch, so this means that its VM
// was rolled back, memory included. The standby may then have the only copy of acknowledged writes.
//
// An equal epoch number is not sufficient, because a promotion from an older disk can reuse it. The
// logs must also share a record of that epoch, or the standby must have acked in it before it
// joined.
func (p *Progress) Forgot(next Action, epoch wal.Epoch, acked bool) bool {
	return p.divergedEpoch == epoch && (acked || next.Op == OpBegin && next.From.Epoch == epoch)
}

// Probed handles the response to a probe. at is the standby's last frame end at or before the
// probed LSN; ok is false if the standby has trimmed that LSN.
func (p *Progress) Probed(at wal.Position, ok bool) (Action, error) {
	if p.state != StateProbe || p.beginPos != nil {
		return Action{}, fmt.Errorf("%w: probe answered in state %s", ErrProtocol, p.state)
	}
	if !ok {
		return p.requestSnapshot("standby's log was trimmed"), nil
	}
	if at.LSN > p.probeLSN {
		return Action{}, fmt.Errorf("%w: asked for a position up to %d, answered %v", ErrProtocol, p.probeLSN, at)
	}
	own, err := p.h.PositionAt(at.LSN)
	switch {
	case errors.Is(err, wal.ErrTrimmed):
		return p.requestSnapshot("no common position is retained"), nil
	case errors.Is(err, wal.ErrCorrupt):
		return p.requestSnapshotAtLeast(p.end, fmt.Sprintf("no common position can be read: %v", err)), nil
	case err != nil:
		return Action{}, err
	}
	if own == at {
		// No frame of the standby ends in (at.LSN, probeLSN], so no common one does.
		p.best, p.known, p.low = at, true, p.probeLSN
	} else if at.LSN <= p.low {
		// The logs differ even at the lowest LSN that both retain, or at the frame that spans it.
		if !p.known {
			return p.requestSnapshot("no common position is retained"), nil
		}
		p.high = p.low
	} else {
		p.high = at.LSN - 1
	}
	return p.nextSearchAction()
}

func (p *Progress) nextSearchAction() (Action, error) {
	switch {
	case p.low > p.high:
		if !p.known {
			return p.requestSnapshot("the logs do not overlap"), nil
		}
		return p.beginStreamAt(p.best), nil
	case !p.known:
		p.probeLSN = p.low // first check the lowest LSN that both retain
	case p.low == p.high:
		return p.beginStreamAt(p.best), nil
	default:
		p.probeLSN = p.low + (p.high-p.low+1)/2
	}
	return Action{Op: OpProbe, LSN: p.probeLSN}, nil
}

// Ready handles the standby's confirmation that its log ends at the position sent in begin.
func (p *Progress) Ready(at wal.Position) (Action, error) {
	if p.state != StateProbe || p.beginPos == nil || *p.beginPos != at {
		return Action{}, fmt.Errorf("%w: ready at %v in state %s", ErrProtocol, at, p.state)
	}
	p.state, p.sent, p.durable = StateStream, at, at.LSN
	return Action{Op: OpStream, From: at}, nil
}

// Rebuild handles a standby that cannot start at the common position, because its state has applied
// later writes (R15) or it has no state. The standby keeps its log if that contains the snapshot's
// position, so the snapshot must not be older than the log's start.
func (p *Progress) Rebuild(reason string) (Action, error) {
	if p.state != StateProbe || p.beginPos == nil {
		return Action{}, fmt.Errorf("%w: rebuild in state %s", ErrProtocol, p.state)
	}
	return p.requestSnapshotAtLeast(p.start, reason), nil
}

// Trimmed handles the case that the local log no longer has the frame after Sent.
func (p *Progress) Trimmed() Action {
	return p.requestSnapshotAtLeast(p.sent.LSN+1, "log was trimmed below the stream")
}

// SentFrame records a frame as sent. It must follow the previous one.
func (p *Progress) SentFrame(prev wal.Hash, end wal.Position, first wal.LSN) error {
	if p.state != StateStream || prev != p.sent.Hash || first != p.sent.LSN+1 {
		return fmt.Errorf("frame %d..%d does not continue %v in state %s", first, end.LSN, p.sent, p.state)
	}
	p.sent = end
	return nil
}

// Acked records the standby's durable LSN, which must be between its previous ack and Sent.
func (p *Progress) Acked(lsn wal.LSN) error {
	if p.state != StateStream || lsn > p.sent.LSN || lsn < p.durable {
		return fmt.Errorf("%w: ack of %d in state %s, sent %d, acked before %d", ErrProtocol, lsn, p.state, p.sent.LSN, p.durable)
	}
	p.durable = lsn
	return nil
}

func (p *Progress) beginStreamAt(at wal.Position) Action {
	p.beginPos = &at
	return Action{Op: OpBegin, From: at}
}

func (p *Progress) requestSnapshot(reason string) Action { return p.requestSnapshotAtLeast(0, reason) }

// requestSnapshotAtLeast requests a snapshot at LSN from or later.
func (p *Progress) requestSnapshotAtLeast(from wal.LSN, reason string) Action {
	p.state, p.beginPos = StateSnapshot, nil
	return Action{Op: OpSnapshot, LSN: from, Reason: reason}
}
