package failover

import "slices"

// Reason identifies the rule behind a [Refusal]. Its values are stable, unlike the texts.
// docs/reference/promotion-refusals.md is generated from their comments.
type Reason string

// The reasons for which [Condition.CheckLead] refuses a node.
const (
	// ReasonExiting means that the node is stopping. Promote another node, or wait for its restart.
	ReasonExiting Reason = "exiting"
	// ReasonStateless means that the node has no usable state. Promote another node.
	ReasonStateless Reason = "no-state"
	// ReasonBlank means that the node is empty, and has not been seeded yet. Promote another node.
	ReasonBlank Reason = "no-data"
	// ReasonHeld means that an operator has paused applying on the node. Finish the rollback
	// (docs/operating/time-travel.md), or give it up with `replctl release NODE`.
	ReasonHeld Reason = "held"
	// ReasonUnfit means that the node's disk accepts no writes, or its `pre_promote` hook cannot
	// run. Correct what the message names.
	ReasonUnfit Reason = "unfit"
	// ReasonWrongCopy means that a consistency check has found the node's data wrong. Promote
	// another node.
	ReasonWrongCopy Reason = "wrong-copy"
	// ReasonIncomplete means that the node has not caught up since it was seeded, restored or
	// repaired. Promote another node.
	ReasonIncomplete Reason = "incomplete-log"
	// ReasonLagged means that the node is a lagged standby, and would lose its delay. Start a hot
	// standby, or accept that with `replctl switchover` or `replctl promote`.
	ReasonLagged Reason = "lagged"
	// ReasonDiskFull means that the node's disk is full. Free space there, or promote another node.
	ReasonDiskFull Reason = "disk-full"
)

// The further reasons for which [Decide] refuses a promotion.
const (
	// ReasonNoAnswer means that the node is down or disconnected. Start it, or promote another
	// node.
	ReasonNoAnswer Reason = "no-answer"
	// ReasonActiveResponds means that the active still answers. Use `replctl switchover`.
	ReasonActiveResponds Reason = "active-responds"
	// ReasonEpochTaken means that another promotion is running or has won. Check `replctl status`.
	ReasonEpochTaken Reason = "epoch-taken"
	// ReasonTooFewStandbys means that too few standbys would be left to acknowledge a write. Start
	// one, or promote with a lower `--sync`.
	ReasonTooFewStandbys Reason = "too-few-standbys"
	// ReasonAllBlank means that no reachable node has data. Start the other nodes, and mount their
	// volumes. Use `--bootstrap` only to start an empty cluster.
	ReasonAllBlank Reason = "all-blank"
	// ReasonOlderCopy means that the node runs on an old copy of its data directory. Promote
	// another node.
	ReasonOlderCopy Reason = "older-copy"
	// ReasonUnproven means that the nodes that answer may lack acknowledged writes. Start or
	// reconnect the nodes that the message names. If they are lost, `--allow-data-loss` gives those
	// writes up.
	ReasonUnproven Reason = "unproven"
	// ReasonMissingWrites means that a node knows of committed records that no usable log has, as
	// after a disk was emptied or restored. Start the missing nodes, and run `replctl verify DIR`
	// on each.
	ReasonMissingWrites Reason = "missing-writes"
	// ReasonTwoHistories means that two logs contradict each other. Reseed the node that was
	// restored from a copy, or choose one side (docs/operating/histories.md).
	ReasonTwoHistories Reason = "two-histories"
	// ReasonTargetNotReached means that the node's log lacks the target of a rollback. Choose
	// another target or another node.
	ReasonTargetNotReached Reason = "target-not-reached"
	// ReasonTargetApplied means that the node has applied writes beyond the target of a rollback.
	// Use a node that is further behind, or restore a backup.
	ReasonTargetApplied Reason = "target-applied"
)

// The further reasons that [TakeOver] and [MayStop] give.
const (
	// ReasonNoQuorum means that no majority of the voters is available. Start or reconnect a voter.
	// If they are lost, promote the survivor (docs/operating/emergency.md). If only their disks
	// are, create a new token log (docs/operating/automatic-failover.md).
	ReasonNoQuorum Reason = "no-quorum"
	// ReasonTokenStore means that the node cannot read or write the token. Restore its access to
	// the token store.
	ReasonTokenStore Reason = "token-store"
	// ReasonFailoverPaused means that automatic failover is paused. Run `replctl resume`.
	ReasonFailoverPaused Reason = "failover-paused"
	// ReasonManualMode means that a node has `failover.mode: manual`. Set it to `automatic`.
	ReasonManualMode Reason = "manual-mode"
	// ReasonNoActive means that the operation needs an active that serves, and there is none.
	// Follow the advice of `replctl status`.
	ReasonNoActive Reason = "no-active"
	// ReasonNotReady means that a node that is needed is down or behind. Start it, and wait until
	// it has caught up.
	ReasonNotReady Reason = "not-ready"
	// ReasonOtherStop means that another node is drained or stopping. Restart that node first, or
	// run `replctl drain --cancel` there.
	ReasonOtherStop Reason = "other-stop"
	// ReasonMembershipChange means that a node is being added or removed. Wait until
	// `replctl node list` shows that the change is complete.
	ReasonMembershipChange Reason = "membership-change"
	// ReasonOnlyNode means that there is no other data node. Add one, or accept the downtime and
	// stop this node without a drain.
	ReasonOnlyNode Reason = "only-node"
)

// Refusal says why a node cannot become the active, or may not stop, and what an operator can do
// about it.
type Refusal struct {
	Reason Reason `json:"reason"`
	Fact   string `json:"fact"`
	Remedy string `json:"remedy,omitempty"` // empty if Fact includes it
	// Overridable is set if consent to data loss lifts this refusal. That allows a promotion only
	// if it lifts all of them.
	Overridable bool `json:"overridable,omitempty"`

	text string // if not empty, the result of String
}

// newRefusal returns a refusal whose text is "fact; remedy".
func newRefusal(reason Reason, fact, remedy string) *Refusal {
	return &Refusal{Reason: reason, Fact: fact, Remedy: remedy}
}

// briefRefusal returns a refusal whose text omits the remedy.
func briefRefusal(reason Reason, fact, remedy string) *Refusal {
	return &Refusal{Reason: reason, Fact: fact, Remedy: remedy, text: fact}
}

// adviceRefusal returns a refusal whose text is "fact: remedy".
func adviceRefusal(reason Reason, fact, remedy string) *Refusal {
	return &Refusal{Reason: reason, Fact: fact, Remedy: remedy, text: fact + ": " + remedy}
}

// String returns the fact, usually followed by the remedy, or "" for a nil Refusal.
func (r *Refusal) String() string {
	switch {
	case r == nil:
		return ""
	case r.text != "":
		return r.text
	case r.Remedy == "":
		return r.Fact
	}
	return r.Fact + "; " + r.Remedy
}

// RefusalTexts returns the text of each refusal.
func RefusalTexts(all []Refusal) (texts []string) {
	for _, r := range all {
		texts = append(texts, r.String())
	}
	return texts
}

// NeedsConsent reports whether consent to data loss is what allows the promotion, or would do so.
func (p Plan) NeedsConsent() bool {
	if p.Allowed {
		return p.Consented && p.Loss.Unknown
	}
	return !slices.ContainsFunc(p.Refusals, func(r Refusal) bool { return !r.Overridable })
}
