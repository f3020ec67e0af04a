package promoteplan

import (
	"fmt"

	"repld/failover"
	"repld/internal/operate/admin"
	"repld/wal"
)

// Facts holds everything that a [Plan] depends on.
type Facts struct {
	Request admin.PromoteRequest
	Node    Node

	TokenLoss *QuorumLoss // set if the token store has no majority
	LeaseLoss *QuorumLoss // set if the lease would have none
	Shipping  *Shipping   // set on a log-shipping standby
	Target    *Target     // set for a point-in-time promotion, together with Archive

	// The remaining facts are nil until [Plan.Needs] has asked for them.

	SyncChange    *admin.PromoteResult // the dry run of a change of k on the active
	Survey        *Survey
	SecondSurvey  *Survey  // taken after the archive was listed
	Archive       *Archive // what the archive adds to this node's log
	SourceArchive *Archive // what it adds to the log of the node that the survey has chosen
	LiveVoter     *string  // a missing voter that shows a sign of life, or ""
	WithoutActive *string  // why the promotion would be refused without the active, or ""
}

// Need names a fact that [Make] lacks.
type Need int

// Each Need but Nothing stands for the field of [Facts] with that name.
const (
	Nothing Need = iota
	NeedSyncChange
	NeedSurvey // with [Plan.Options]
	NeedSecondSurvey
	NeedArchive
	NeedSourceArchive // from the position From of [Plan.Result]
	NeedLiveVoter
	NeedWithoutActive
)

// Node describes the node that is to be promoted.
type Node struct {
	Name    string
	Active  bool
	Epoch   wal.Epoch // the highest that it knows
	Holder  string    // the other node that holds Epoch, or ""
	Applied wal.LSN

	Blank, Stateless, Held bool
	// AbandonsVoters is set if it has no peers, and would serve only once voters of its former
	// cluster agree (R16). It can never reach them, so the operator must vouch for them.
	AbandonsVoters bool

	// MayShrink is set if sync.policy shrink applies.
	MayShrink bool

	SharedToken, HasHook, HasArchive bool
}

// QuorumLoss describes a set of voters that has lost its majority.
type QuorumLoss struct {
	Text    string
	Missing []string
}

// Shipping describes the cluster whose archive a log-shipping standby follows.
type Shipping struct {
	Cluster string
	URL     string       // without secrets
	End     wal.Position // of the standby's log
	Peers   []string     // the other data nodes of the standby's own cluster
}

// Loss describes what the standby lacks if its history ends at last.
func (s Shipping) Loss(last wal.LSN) string {
	return fmt.Sprintf("any writes that %s acknowledged after LSN %d", s.Cluster, last)
}

// Target is the resolved target of a point-in-time promotion.
type Target struct {
	admin.RecoveryTarget
	// Cut is the target as far as the node's own log reaches.
	Cut failover.Cut
	// TimeNotReached is set if the target is a time, and no frame after it was seen.
	TimeNotReached bool
}

// Survey is the outcome of R5 for the present answers of the nodes. With [Facts.TokenLoss], it
// assumes a new token store, and the consent that this requires.
type Survey struct {
	Decided failover.Plan
	Result  admin.PromoteResult // Decided in the form of the admin API
	// Blocker is why a later step would fail regardless of the logs. Only a dry run looks for it.
	Blocker *failover.Refusal
}

// Archive describes what the archive adds to a log.
type Archive struct {
	From   wal.Position // end of that log
	End    wal.Position // end of the archived frames that continue it; From if there are none
	Newest wal.Position // newest committed position; ahead of End after a gap, or in a backup
	Failed bool         // the archive could not be listed completely
}
