package refusal

import (
	"cmp"
	"errors"
	"strings"

	"repld/failover"
	"repld/internal/operate/admin"
)

// The reasons for which a group refuses a promotion or switchover that package failover may allow.
const (
	// ReasonHookRejected means that the `pre_promote` hook has failed or timed out. Resolve what
	// the hook reports.
	ReasonHookRejected failover.Reason = "hook-rejected"
	// ReasonFormerVoters means that the node was started without peers, and its former voters could
	// elect another active. Stop them permanently, then add `--allow-data-loss`.
	ReasonFormerVoters failover.Reason = "former-voters"
	// ReasonVoterReachable means that a voter that the promotion would exclude may be running. Try
	// again in a moment, or stop that voter first.
	ReasonVoterReachable failover.Reason = "voter-reachable"
	// ReasonLogShipping means that the node is a log-shipping standby, which cannot fence its
	// source cluster. Stop that cluster, then add `--allow-data-loss`.
	ReasonLogShipping failover.Reason = "log-shipping"
	// ReasonArchiveAhead means that the archive has writes that a missing node accepted alone.
	// Start that node. If it is lost, the message says whether `--allow-data-loss` keeps those
	// writes, or only a restore does.
	ReasonArchiveAhead failover.Reason = "archive-ahead"
	// ReasonUnconfirmed means that a rollback was not confirmed. Confirm it, or pass `--yes`.
	ReasonUnconfirmed failover.Reason = "unconfirmed"
	// ReasonLaterThanPlan means that a relative time has moved past records since the last plan.
	// Use the target that the message names.
	ReasonLaterThanPlan failover.Reason = "later-than-plan"
	// ReasonPartialImport means that the target of a rollback is inside an import or the copy of a
	// reshard. Choose another target, or add `--allow-data-loss`.
	ReasonPartialImport failover.Reason = "partial-import"
	// ReasonSyncChange means that a standby cannot learn of the active's new `--sync`. Start it.
	ReasonSyncChange failover.Reason = "sync-change"
	// ReasonStandbysReady means that a lower `--sync` on the active would be undone at once,
	// because its standbys have caught up. Stop them first, or change `sync.k`.
	ReasonStandbysReady failover.Reason = "standbys-ready"
	// ReasonScheduled means that another switchover is scheduled. Cancel it with
	// `replctl switchover --cancel`.
	ReasonScheduled failover.Reason = "scheduled"
	// ReasonBusy means that another promotion or switchover is running. Check `replctl status`.
	ReasonBusy failover.Reason = "busy"
	// ReasonInvalidFiles means that the node would not start again from its files. Correct the file
	// that `replctl status` names.
	ReasonInvalidFiles failover.Reason = "invalid-files"
)

// New returns a refusal that no consent overrides.
func New(reason failover.Reason, fact, remedy string) failover.Refusal {
	return failover.Refusal{Reason: reason, Fact: fact, Remedy: remedy}
}

// List converts refusals to their admin API form.
func List(all ...failover.Refusal) (list []admin.Refusal) {
	for _, r := range all {
		remedy := cmp.Or(r.Remedy, "remove that cause, then try again") // the fact says how
		list = append(list, admin.Refusal{Reason: string(r.Reason), Fact: r.Fact, Remedy: remedy, Overridable: r.Overridable})
	}
	return list
}

// Error returns an error with [admin.CodeRefused] for one or more refusals. It has the reason of
// the first, and the texts and remedies of all.
func Error(all ...failover.Refusal) *admin.Error {
	return &admin.Error{
		Code:    admin.CodeRefused,
		Message: strings.Join(failover.RefusalTexts(all), "; "),
		Reason:  string(all[0].Reason),
		Remedy:  strings.Join(admin.Remedies(List(all...)), "; "),
	}
}

// UsageError is like [Error] for a request that is wrong for this node, and has [admin.CodeUsage].
func UsageError(reason failover.Reason, fact, remedy string) error {
	e := Error(New(reason, fact, remedy))
	e.Code = admin.CodeUsage
	return e
}

// Set makes r the result of a refused request, and returns its error.
func Set(r *admin.PromoteResult, all ...failover.Refusal) error {
	r.Allowed, r.Reasons, r.Refusals = false, failover.RefusalTexts(all), List(all...)
	return Error(all...)
}

// Describe returns the reason and the remedy of err, which are empty if it has none.
func Describe(err error) (reason, remedy string) {
	if e, ok := errors.AsType[*admin.Error](err); ok {
		return e.Reason, e.Remedy
	}
	if refused, ok := errors.AsType[*failover.RefusedError](err); ok && len(refused.Plan.Refusals) > 0 {
		return Describe(Error(refused.Plan.Refusals...))
	}
	if errors.Is(err, failover.ErrBusy) {
		return string(ReasonBusy), "wait for the other operation, then see replctl status"
	}
	return "", ""
}
