package failover

import (
	"fmt"
	"strings"

	"repld/wal"
)

// Role is the role of a node in a group.
type Role string

// The roles are described in docs/architecture.md. A fenced node is a former active or candidate
// that has lost its epoch or its disk and is stopping its writer. A witness holds no data and is
// never promoted.
const (
	RoleStandby   Role = "standby"
	RoleCandidate Role = "candidate"
	RoleActive    Role = "active"
	RoleFenced    Role = "fenced"
	RoleWitness   Role = "witness"
)

// Answer is the state that a data node reports in a survey, or after granting a candidate's epoch.
// For an unreachable node, Reachable is false and Err is set.
type Answer struct {
	Node        string    `json:"node"`
	Reachable   bool      `json:"reachable"`
	Err         string    `json:"error,omitempty"`
	Incarnation string    `json:"incarnation,omitempty"`
	Role        Role      `json:"role,omitempty"`
	Epoch       wal.Epoch `json:"epoch"` // highest epoch persisted
	// Holder is the holder of Epoch. After a grant it is the candidate.
	Holder string      `json:"holder"`
	Sync   wal.SyncSet `json:"sync"` // sync set recorded for Epoch
	// Tenures and Forgotten are copied from State by State.Answer.
	Tenures   []Tenure  `json:"tenures,omitempty"`
	Forgotten wal.Epoch `json:"forgotten,omitempty"`
	// Position is the durable end of the log, read after the epoch was persisted.
	Position wal.Position `json:"position"`
	// LogStart is the LSN after which the log begins.
	LogStart wal.LSN `json:"log_start,omitempty"`
	// SetAside is where the log ended before a diverged suffix was quarantined (R9). It is zero if
	// that never happened.
	SetAside  wal.Position `json:"set_aside,omitzero"`
	Committed wal.LSN      `json:"committed"`
	Applied   wal.LSN      `json:"applied"`
	Voter     bool         `json:"voter"`
	// Doubt is set if the node is a non-voter only because recovery truncated a damaged tail that
	// may have been durable (R8). Its grants and the rest of its log are intact.
	Doubt bool `json:"doubt,omitempty"`
	Blank bool `json:"blank"` // the log has neither records nor a snapshot position
	// Held is set if an operator has paused applying on this node to freeze its state. Only a
	// point-in-time promotion (Cut) is then allowed.
	Held bool `json:"held,omitempty"`
	// LeaseLeft is how much longer this node's promise lets an active of an epoch below Epoch serve
	// reads (R14). LeaseOf names that active, or is empty if there may be several.
	LeaseLeft Mono   `json:"lease_left_ns,omitempty"`
	LeaseOf   string `json:"lease_of,omitempty"`
	// StandbyLeases is how much longer each standby may serve reads under a lease (R32).
	StandbyLeases map[string]Mono `json:"standby_leases,omitempty"`
	// Stateless is the reason why the node has no state to serve (it is damaged and being rebuilt),
	// or empty. The log of a stateless node counts for R5, but the node cannot become active.
	Stateless string `json:"stateless,omitempty"`
	// Seen maps each peer to the log position that this node has observed for it.
	Seen map[string]ObservedPosition `json:"seen,omitempty"`
	// Members is this node's membership record. It is set once a node has left or is leaving. A
	// candidate adopts the newest record before it starts its epoch.
	Members *Members `json:"members,omitempty"`
	// Earlier is a blank node's evidence that the group has had data, "" if it has none (R11).
	Earlier string `json:"earlier,omitempty"`
	// FirstEpoch is the last epoch with which this data directory has tried to start a new group.
	// The token may have been written without the node learning of it. That token is then no
	// evidence of data on a missing volume.
	FirstEpoch wal.Epoch `json:"first_epoch,omitempty"`
	// Disputes says that the node keeps committed records which the last holder lacks (R23).
	Disputes bool `json:"disputes,omitempty"`
	// Solo says that the node was restored, or last served as a single node.
	Solo bool `json:"solo,omitempty"`
	// SharedUntil is the last epoch granted by a shared token store that the node does not use.
	SharedUntil wal.Epoch `json:"shared_until,omitempty"`
	// Reported is set by [Answer.SetCondition].
	Reported *Condition `json:"condition,omitempty"`
}

// ObservedPosition is a durable log position that a peer has reported.
type ObservedPosition struct {
	Incarnation string       `json:"incarnation"`
	Position    wal.Position `json:"position"`
}

// DecisionInput is the complete input of the promotion rule.
type DecisionInput struct {
	Candidate string
	Nodes     []string // all configured data nodes, including the candidate
	Answers   []Answer // includes the candidate's own answer
	Token     Record   // the token as read; zero if there is none
	Shared    bool     // all nodes share the token store, so it guarantees one holder per epoch
	Next      wal.SyncSet
	Vacant    bool // the active is presumed dead; refuse the promotion if it responds
	Shrink    bool // k may be lowered below Next.K if too few members can ack soon
	// Fenced is 0 for a survey. In the fence phase it is the epoch that the candidate won, and only
	// nodes that granted this epoch count.
	Fenced        wal.Epoch
	AllowDataLoss bool // an operator accepts the loss of writes that R5 cannot prove safe
	// Unproven is set if writes were acknowledged that the answers do not account for, as an
	// archive can show. The promotion then needs AllowDataLoss, and reports an unknown loss.
	Unproven bool
	// Above is an epoch that was in use, although no answer may show it. The new epoch is higher.
	Above     wal.Epoch
	Bootstrap bool // an operator has declared this a new cluster
	Cut       *Cut // target of a point-in-time promotion, or nil
}

// Cut is the target of a point-in-time promotion. An operator uses it to roll back acknowledged
// writes that were made by mistake. The records after the target are quarantined (R9), never
// deleted.
type Cut struct {
	At wal.Position `json:"at"` // end of the last frame that is kept whole
	// LSN is the last record kept. The kept records after At are appended again at the start of the
	// new epoch.
	LSN wal.LSN `json:"lsn"`
	Why string  `json:"why"` // the operator's description, such as "before DEL user:*"
}

// Loss is the inclusive range of LSNs that a promotion discards. The zero value means no loss.
type Loss struct {
	From    wal.LSN `json:"from,omitempty"` // first LSN that may be lost
	To      wal.LSN `json:"to,omitempty"`   // last LSN known to be lost, 0 when none is known
	Unknown bool    `json:"unknown"`        // records beyond the known range may be lost too
}

// String returns a human-readable description of the range.
func (l Loss) String() string {
	switch {
	case l.From == 0:
		return "none"
	case l.To == 0:
		return fmt.Sprintf("unknown beyond LSN %d", l.From-1)
	case l.Unknown:
		return fmt.Sprintf("LSN %d to %d, unknown beyond", l.From, l.To)
	}
	return fmt.Sprintf("LSN %d to %d", l.From, l.To)
}

// Plan is the result of the promotion rule. It can be shown to an operator before anything is
// changed.
type Plan struct {
	Allowed   bool      `json:"allowed"`
	Consented bool      `json:"consented"` // allowed only because data loss was consented to
	Bootstrap bool      `json:"bootstrap"` // the first epoch of a cluster without data
	Epoch     wal.Epoch `json:"epoch"`     // epoch that the candidate will start
	Needed    string    `json:"needed"`    // describes which nodes must respond
	Have      []string  `json:"have"`      // nodes whose answers count
	// Nodes that did not answer or do not count, with the reason.
	Missing []string `json:"missing"`
	// Node with the most advanced log among those that count.
	Source string `json:"source"`
	// Durable end of Source's log, where the new epoch starts.
	Target wal.Position `json:"target"`
	Sync   wal.SyncSet  `json:"sync"` // newest recorded sync set
	Next   wal.SyncSet  `json:"next"` // sync set of the new epoch
	// History and Forgotten go into the token record of the new epoch.
	History   []Tenure  `json:"history,omitempty"`
	Forgotten wal.Epoch `json:"forgotten,omitempty"`
	Loss      Loss      `json:"loss"`
	Cut       *Cut      `json:"cut,omitempty"` // point-in-time target, if any
	Reasons   []string  `json:"reasons"`       // reasons for a refusal, or warnings
	// Refusals has an entry for each of the Reasons of a plan that is not allowed.
	Refusals []Refusal `json:"refusals,omitempty"`
	// Disputed lists the nodes that keep committed records which an earlier promotion left out.
	Disputed []string `json:"disputed,omitempty"`
	// Unverified holds the last epoch and committed LSN of each other log that ends in an epoch
	// before Target's. The answers do not show whether Target contains those records; only its log
	// does.
	Unverified map[string]wal.Position `json:"-"`
}

func (p Plan) explanation() string {
	if len(p.Reasons) == 0 {
		return p.Needed
	}
	return strings.Join(p.Reasons, "; ")
}
