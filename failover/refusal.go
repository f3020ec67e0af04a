package failover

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

// Refusal says why a node cannot become the active, and what an operator can do about it.
type Refusal struct {
	Reason Reason `json:"reason"`
	Fact   string `json:"fact"`
	Remedy string `json:"remedy,omitempty"` // empty if Fact includes it
}

// String returns "fact; remedy", or "" for a nil Refusal.
func (r *Refusal) String() string {
	switch {
	case r == nil:
		return ""
	case r.Remedy == "":
		return r.Fact
	}
	return r.Fact + "; " + r.Remedy
}
