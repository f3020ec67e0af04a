package failover

import "repld/wal"

// Beat is the state that a node reports in each heartbeat.
type Beat struct {
	Node     string       `json:"node"`
	Inc      string       `json:"inc,omitempty"` // incarnation
	Run      string       `json:"run,omitempty"` // process run id, new after each start
	No       uint64       `json:"no,omitempty"`  // increasing sequence number within Run
	At       int64        `json:"at,omitempty"`  // wall clock, in Unix nanoseconds
	Role     Role         `json:"role"`
	Epoch    wal.Epoch    `json:"epoch"`  // highest persisted
	Holder   string       `json:"holder"` // holder of Epoch
	Sync     wal.SyncSet  `json:"sync,omitzero"`
	Position wal.Position `json:"position"` // durable end of its log
	// End is set on the active. It is the last LSN that was or is about to be returned to clients.
	End      wal.LSN `json:"end"`
	Voter    bool    `json:"voter"`
	Blank    bool    `json:"blank,omitempty"`
	Lagged   bool    `json:"lagged,omitempty"`
	Held     bool    `json:"held,omitempty"`  // an operator has paused applying
	Unfit    string  `json:"unfit,omitempty"` // why the node cannot be promoted
	Priority int     `json:"priority,omitempty"`
	Zone     string  `json:"zone,omitempty"`
	// Sick is why the application health check fails. It is empty if the check passes or there is
	// none.
	Sick   string      `json:"sick,omitempty"`
	Paused Maintenance `json:"paused,omitzero"`
	// Full is set if the disk is full. The node then writes only records that free space.
	Full bool `json:"full,omitempty"`
	// Linked lists the peers with which the node has a replication session. It is nil if unknown.
	Linked []string `json:"linked,omitzero"`
	// Members is the persisted membership record. It is nil if the sender's version has none.
	Members *Members `json:"members,omitempty"`
	// Doze is set if the node has been idle for a while. The group quiesces when all nodes set it.
	Doze bool `json:"doze,omitempty"`

	Service *Service `json:"service,omitempty"` // nil: unknown
	Limited bool     `json:"limited,omitempty"` // it lacks part of the last active's Service

	// Delay is the apply delay of a lagged node.
	Delay Mono `json:"delay_ns,omitempty"`
	// Prefers is the node that the sender would fail back to.
	Prefers string `json:"prefers,omitempty"`

	// Reported is set by [Beat.SetCondition].
	Reported *Condition `json:"condition,omitempty"`
	// PlannedStop is set by an active that shuts down, and is not to be replaced by a lagged node.
	PlannedStop bool `json:"planned_stop,omitempty"`

	// DeadRuns is the result of [Detector.DeadRuns].
	DeadRuns []string `json:"dead_runs,omitempty"`
	// Suspects is the result of [Detector.Suspects].
	Suspects []string `json:"suspects,omitempty"`
}

// OlderThan reports whether b was sent before o. Both must come from the same node. Heartbeats can
// be reordered, because they travel on two connections: the sender's own, and the one that carries
// its replies. Across process runs, and for versions without sequence numbers, the epoch decides,
// because a node never forgets an epoch that it has reported.
func (b Beat) OlderThan(o Beat) bool {
	if b.Run != "" && b.Run == o.Run {
		return b.No < o.No
	}
	return b.Inc == o.Inc && b.Epoch < o.Epoch
}

// Maintenance is the maintenance mode setting, with which an operator suspends automatic actions.
// Nodes gossip it, and the highest version wins.
type Maintenance struct {
	Version uint64 `json:"version,omitempty"`
	On      bool   `json:"on,omitempty"`
	Reason  string `json:"reason,omitempty"`
	Node    string `json:"node,omitempty"` // node on which it was set
	At      int64  `json:"at,omitempty"`   // Unix seconds, for display only
}

// Newer reports whether h replaces o. The node name breaks ties between concurrent changes, so all
// nodes agree.
func (h Maintenance) Newer(o Maintenance) bool {
	return h.Version > o.Version || h.Version == o.Version && h.Node > o.Node
}

// Poll is a candidate's request for support before it raises the epoch, like a pre-vote in Raft.
// The reply grants nothing.
type Poll struct {
	Candidate string    `json:"candidate"`
	Epoch     wal.Epoch `json:"epoch"` // highest epoch known to the candidate
	Lagged    bool      `json:"lagged,omitempty"`
	Full      bool      `json:"full,omitempty"`
	Limited   bool      `json:"limited,omitempty"` // [Beat.Limited] or [Condition.Stopping]
	Sick      string    `json:"sick,omitempty"`
	Priority  int       `json:"priority,omitempty"`
	Zone      string    `json:"zone,omitempty"`
	LSN       wal.LSN   `json:"lsn"`
	Blank     bool      `json:"blank,omitempty"`
	Slow      bool      `json:"slow,omitempty"` // see [Condition.Slow]
}

// Vote answers a Poll.
type Vote struct {
	Support bool   `json:"support"`
	Reason  string `json:"reason,omitempty"`
	// Wait is the time after which the voter would support the candidate if nothing changes, or 0
	// if unknown.
	Wait Mono `json:"wait,omitempty"`
}

// Self is the state of the local node, as the detector needs it.
type Self struct {
	Beat
	// Away lists the voters that an operator has declared lost and that have not returned.
	// Elections do not count them.
	Away []string
	// BootstrapRefusal is why a promotion of this node would not start an empty cluster, if that is
	// known. While the node is blank, it then does not poll (R36).
	BootstrapRefusal string
	// Shrinks is set if this node, as the active, drops the standbys that do not answer.
	Shrinks bool
}

// DetectorEvent is an input of the Detector.
type DetectorEvent interface{ detectorEvent() }

type (
	// Clock reports the current time. The detector advances by at most a few intervals per event,
	// because a paused process cannot have received heartbeats.
	Clock struct{ Now Mono }
	// Dozed reports the current time while the group is quiesced. Unlike with Clock, all elapsed
	// time counts. Vouched returns when a peer's process last answered a heartbeat of any group.
	Dozed struct {
		Now     Mono
		Vouched func(node string) Mono
	}
	// BeatHeard reports a received heartbeat or heartbeat reply.
	BeatHeard struct{ Beat Beat }
	// TrafficHeard reports any other message, such as log data, from the active of Epoch.
	TrafficHeard struct {
		Node  string
		Epoch wal.Epoch
	}
	// LinkLost reports that Node reset or closed a connection.
	LinkLost struct{ Node string }
	// LinkRefused reports that Node's host refused a connection, and that no other is open.
	LinkRefused struct{ Node string }
	// SelfChanged reports a change of the local node's state.
	SelfChanged struct{ Self Self }
	// LeaseChanged reports whether this node, while active, holds its lease.
	LeaseChanged struct{ Held bool }
	// Voted reports a reply to the poll of Round.
	Voted struct {
		Round uint64
		Node  string
		Vote  Vote
	}
	// TriedPromotion completes Promote.
	TriedPromotion struct{ Err error }
	// TriedHandOver completes HandOverTo.
	TriedHandOver struct{ Err error }
)

func (Clock) detectorEvent()          {}
func (Dozed) detectorEvent()          {}
func (BeatHeard) detectorEvent()      {}
func (TrafficHeard) detectorEvent()   {}
func (LinkLost) detectorEvent()       {}
func (LinkRefused) detectorEvent()    {}
func (SelfChanged) detectorEvent()    {}
func (LeaseChanged) detectorEvent()   {}
func (Voted) detectorEvent()          {}
func (TriedPromotion) detectorEvent() {}
func (TriedHandOver) detectorEvent()  {}

// DetectorAction is an output of the Detector that the caller must execute.
type DetectorAction interface{ detectorAction() }

type (
	// Suspected reports that Node has timed out or is dead.
	Suspected struct {
		Node     string
		Evidence string
		Proof    bool // the process is known to be gone
		// Unseen is set if Node has never responded to this detector. It may be starting or
		// joining.
		Unseen bool
	}
	// DeathConfirmed reports that a majority of the voters, including this one, has proof that the
	// same process of Node is gone.
	DeathConfirmed struct{ Node string }
	// Recovered reports that a suspected Node is responding again.
	Recovered struct {
		Node   string
		Unseen bool // as in its Suspected
	}
	// AskVotes polls all other voters.
	AskVotes struct {
		Round uint64
		Poll  Poll
	}
	// Promote starts a promotion of this node. The promotion rule may still refuse it (R5).
	Promote struct {
		Vacant Mono // when the active was lost
		Reason string
	}
	// GiveUp makes this active step down because it has been without a lease, or unable to commit,
	// for too long.
	GiveUp struct{ Reason string }
	// HandOverTo begins a switchover.
	HandOverTo struct {
		Node   string
		Reason string
	}
	// Waits reports why this node is not taking over although there is no active.
	Waits struct{ Reason string }
)

func (Suspected) detectorAction()      {}
func (Recovered) detectorAction()      {}
func (DeathConfirmed) detectorAction() {}
func (AskVotes) detectorAction()       {}
func (Promote) detectorAction()        {}
func (GiveUp) detectorAction()         {}
func (HandOverTo) detectorAction()     {}
func (Waits) detectorAction()          {}
