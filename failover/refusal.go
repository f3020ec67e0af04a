package failover

import "slices"

// Reason identifies the rule behind a [Refusal]. Its values are stable, unlike the texts.
type Reason string

// The reasons for which [Condition.CheckLead] refuses a node.
const (
	ReasonExiting    Reason = "exiting"
	ReasonStateless  Reason = "no-state"
	ReasonBlank      Reason = "no-data"
	ReasonHeld       Reason = "held"
	ReasonUnfit      Reason = "unfit"
	ReasonWrongCopy  Reason = "wrong-copy"
	ReasonIncomplete Reason = "incomplete-log"
	ReasonLagged     Reason = "lagged"
	ReasonDiskFull   Reason = "disk-full"
)

// The further reasons for which [Decide] refuses a promotion.
const (
	ReasonNoAnswer         Reason = "no-answer"
	ReasonActiveResponds   Reason = "active-responds"
	ReasonEpochTaken       Reason = "epoch-taken"
	ReasonTooFewStandbys   Reason = "too-few-standbys"
	ReasonAllBlank         Reason = "all-blank"
	ReasonOlderCopy        Reason = "older-copy"
	ReasonUnproven         Reason = "unproven"
	ReasonMissingWrites    Reason = "missing-writes"
	ReasonTwoHistories     Reason = "two-histories"
	ReasonTargetNotReached Reason = "target-not-reached"
	ReasonTargetApplied    Reason = "target-applied"
)

// The further reasons that [TakeOver] and [MayStop] give.
const (
	ReasonNoQuorum         Reason = "no-quorum"
	ReasonTokenStore       Reason = "token-store"
	ReasonFailoverPaused   Reason = "failover-paused"
	ReasonManualMode       Reason = "manual-mode"
	ReasonNoActive         Reason = "no-active"
	ReasonNotReady         Reason = "not-ready"
	ReasonOtherStop        Reason = "other-stop"
	ReasonMembershipChange Reason = "membership-change"
	ReasonOnlyNode         Reason = "only-node"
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
