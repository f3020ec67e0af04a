package promoteplan

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"repld/failover"
	"repld/internal/base/plural"
	"repld/internal/group/refusal"
	"repld/internal/operate/admin"
	"repld/wal"
)

// The actions of the steps of a plan, in the order in which they run.
const (
	Hold              = "hold"
	RunHook           = "run-hook"
	TakeArchive       = "take-archive"
	EndShipping       = "end-shipping"
	ReinitializeToken = "reinitialize-token"
	PauseFailover     = "pause-failover"
	SetSync           = "set-sync"
	StartEpoch        = "start-epoch"
	DropFormerVoters  = "drop-former-voters"
	ReleaseHold       = "release-hold"
)

// Plan is what a promotion will do, or why it is refused.
type Plan struct {
	// Needs is the fact that is missing. Unless it is Nothing, the plan is incomplete.
	Needs Need
	// Result is what a dry run reports: the steps, the loss, the consent and the refusals.
	Result admin.PromoteResult
	// Err is the refusal, or nil if the steps may run.
	Err error

	// Options are those of the survey, the hook and the step StartEpoch.
	Options failover.PromoteOptions
	// OnlySync is set if the node remains the active, and only changes k.
	OnlySync bool
	// Distrusted is set if R5 does not count the node's log.
	Distrusted bool
	// UnknownEnd is the newest archived position that the nodes do not account for, or zero.
	UnknownEnd wal.Position
	// Last is the last record that a log-shipping standby keeps.
	Last wal.LSN
}

// planner holds the state of one call of [Make]. Its methods that return a bool report whether
// planning continues: they return false after a refusal, and if a fact is missing.
type planner struct {
	Facts
	Plan
	decided     failover.Plan // of the first survey
	usesArchive bool          // the promotion may take frames from Archive
	consent     []string
	notes       []string
}

// Make plans the promotion that f.Request asks for.
func Make(f Facts) Plan {
	p := &planner{Facts: f}
	p.setOptions()
	if p.decide() {
		p.Result.Steps = p.steps()
	}
	p.Result.Plan, p.Result.Consent, p.Result.Notes = true, p.consent, p.notes
	return p.Plan
}

func (p *planner) setOptions() {
	req := p.Request
	p.Options = failover.PromoteOptions{Reason: req.Reason, AllowDataLoss: req.AllowDataLoss, Bootstrap: req.Bootstrap, K: req.Sync}
	p.Options.Shrink = req.Shrink
	if p.Target == nil {
		return
	}
	// The other nodes cannot ack until they are rebuilt. Only the policy shrink may do without them
	// meanwhile (R41); package syncset then raises k again.
	if p.Node.MayShrink {
		p.Options.K = cmp.Or(req.Sync, new(0))
	}
	p.Options.Cut = new(p.Target.Cut)
	p.usesArchive = true
	// A standby that lags behind the archive knows of the epoch all the same.
	if a := p.Archive; a.Newest.Epoch > max(a.End.Epoch, p.Node.Epoch) && p.Shipping == nil {
		p.noteUnknownWrites(a.Newest)
	}
}

func (p *planner) decide() bool {
	p.Result = admin.PromoteResult{Node: p.Node.Name, Previous: p.Node.Epoch}
	if p.Survey == nil && p.Target == nil {
		if p.staysActive() && p.Request.Sync != nil && !p.Node.AbandonsVoters {
			p.OnlySync = true
			return p.checkLease() && p.previewSyncChange()
		}
		if !p.Request.Plan && !p.hasPreparation() {
			return true // StartEpoch applies R5 before it changes anything, so one survey is enough
		}
	}
	return p.checkLogs() && p.checkFormerVoters() && p.checkLease() && p.checkArchive() && p.checkTimeReached() && p.checkCutAccepted()
}

// staysActive reports whether the node is the active, and keeps its epoch.
func (p *planner) staysActive() bool { return p.Node.Active && p.TokenLoss == nil }

// hasPreparation reports whether a step may change something before StartEpoch.
func (p *planner) hasPreparation() bool {
	if p.TokenLoss != nil || p.LeaseLoss != nil || p.Shipping != nil || p.Node.AbandonsVoters {
		return true
	}
	return !p.Node.Active && (p.Node.HasHook || (p.Node.HasArchive && p.mayMissWrites()))
}

// previewSyncChange adopts the dry run of a change of k. The step SetSync makes the same check.
func (p *planner) previewSyncChange() bool {
	switch {
	case !p.Request.Plan:
		return true
	case p.SyncChange == nil:
		return p.need(NeedSyncChange)
	}
	p.Result = *p.SyncChange
	if admin.AllOverridable(p.Result.Refusals) {
		p.require(admin.ConsentDataLoss)
	}
	return p.Result.Allowed
}

// checkLogs determines the log that the new epoch continues.
func (p *planner) checkLogs() bool {
	switch {
	case p.Shipping != nil:
		return p.checkShipped()
	case p.Survey == nil:
		return p.need(NeedSurvey)
	}
	p.decided = p.Survey.Decided
	if p.TokenLoss != nil {
		return p.checkQuorumRecovery()
	}
	return p.checkSurvey(p.Survey)
}

// checkSurvey adopts the outcome of R5. If the active is still reachable, a dry run also shows
// whether the promotion would be refused without it.
func (p *planner) checkSurvey(s *Survey) bool {
	p.Result = s.Result
	p.Result.Already = p.Node.Active
	if s.Decided.NeedsConsent() {
		p.require(admin.ConsentDataLoss)
	}
	switch {
	case s.Blocker != nil:
		return p.refuse(append(slices.Clone(s.Decided.Refusals), *s.Blocker)...)
	case !s.Decided.Allowed:
		p.Err = &failover.RefusedError{Plan: s.Decided, Phase: "survey"}
		return false
	case p.Node.Holder == "" || !p.Request.Plan || p.Request.AllowDataLoss || p.Target != nil:
	case p.WithoutActive == nil:
		return p.need(NeedWithoutActive)
	default:
		p.Result.WithoutActive = *p.WithoutActive
	}
	return true
}

// checkShipped plans to make a log-shipping standby the active of its own cluster. The operator
// must always allow data loss: writes that the source cluster acknowledged after the end of the
// archive are missing, and this node cannot fence that cluster.
func (p *planner) checkShipped() bool {
	s, name := p.Shipping, p.Node.Name
	running := s.Cluster + " may still be running and cannot be fenced from here"
	const stop = "stop its nodes, or its clients, first"
	unfenced := running + ": " + stop
	p.Result = admin.PromoteResult{
		Node: name, Allowed: true, From: s.End, Source: s.URL, Reasons: []string{unfenced},
	}
	p.keepShipped(s.End.LSN)
	if p.Target != nil {
		p.Result.From = p.Target.At
		p.keepShipped(p.Target.LSN)
	}
	switch {
	case p.Node.Blank || p.Node.Stateless:
		return p.refuse(refusal.New(failover.ReasonStateless, name+" has no state from the archive yet", "wait until it has restored one"))
	case p.Node.Held && p.Target == nil:
		return p.refuse(refusal.New(failover.ReasonHeld, name+" is held", "release it, or promote it to a point in time"))
	case p.requireLossConsent():
	case !p.Request.Plan:
		return p.refuse(overridable(refusal.ReasonLogShipping, name+" is a log-shipping standby: "+running,
			stop+"; then repeat the command with --allow-data-loss"))
	default:
		p.notes = append(p.notes, "the promotion needs --allow-data-loss, because "+s.Cluster+
			" may have acknowledged writes that are not archived")
	}
	p.notes = append(p.notes, unfenced)
	return true
}

// keepShipped ends the history of a log-shipping standby at last. Its epoch file does not follow
// the archive, so its present epoch is that of its log.
func (p *planner) keepShipped(last wal.LSN) {
	p.Result.Previous = max(p.Node.Epoch, p.Shipping.End.Epoch, p.Result.From.Epoch)
	p.Result.Epoch = p.Result.Previous + 1
	if !p.Node.SharedToken {
		nodes := append([]string{p.Node.Name}, p.Shipping.Peers...)
		p.Result.Epoch = failover.DataLossEpoch(p.Node.Name, nodes, p.Result.Previous)
	}
	p.Last, p.Result.LossSummary = last, p.Shipping.Loss(last)
}

// checkQuorumRecovery plans a promotion that reinitializes the Raft log.
func (p *planner) checkQuorumRecovery() bool {
	p.Result = p.Survey.Result
	p.Result.ExcludedVoters = p.TokenLoss.Missing
	switch {
	case !p.requireLossConsent():
		return p.refuseWithoutQuorum(p.TokenLoss, p.decided.Refusals)
	case !p.decided.Allowed:
		return p.refuse(p.decided.Refusals...)
	case p.Request.Plan:
	case p.LiveVoter == nil:
		return p.need(NeedLiveVoter)
	case *p.LiveVoter != "":
		return p.refuse(VoterReachable(*p.LiveVoter))
	}
	return true
}

// VoterReachable is the refusal to exclude a voter that shows a sign of life.
func VoterReachable(voter string) failover.Refusal {
	fact := voter + " is still reachable, so it cannot be excluded"
	return refusal.New(refusal.ReasonVoterReachable, fact, "try again in a moment, or stop it first")
}

// refuseWithoutQuorum refuses a promotion that lacks both a majority and the operator's consent.
// withConsent are the refusals of R5 that would remain.
func (p *planner) refuseWithoutQuorum(lost *QuorumLoss, withConsent []failover.Refusal) bool {
	p.Result.LossSummary = ""
	r := refusal.New(failover.ReasonNoQuorum, lost.Text, "start or reconnect one of them")
	// --sync 0 lifts that one.
	blockers := slices.DeleteFunc(slices.Clone(withConsent), func(r failover.Refusal) bool {
		return r.Overridable || r.Reason == failover.ReasonTooFewStandbys
	})
	if len(blockers) > 0 {
		return p.refuse(append([]failover.Refusal{r}, blockers...)...)
	}
	forced := "run replctl promote " + p.Node.Name + " --sync 0 --allow-data-loss"
	if p.Target != nil {
		forced = "repeat the command with --sync 0 --allow-data-loss"
	}
	r.Remedy += ", or, if they are permanently lost, " + forced
	r.Overridable = len(withConsent) == 0
	return p.refuse(r)
}

func (p *planner) checkFormerVoters() bool {
	if !p.Node.AbandonsVoters || p.requireLossConsent() {
		return true
	}
	return p.refuse(overridable(refusal.ReasonFormerVoters, "the former voters of this node could elect another active",
		"if they are stopped for good, repeat the command with --allow-data-loss"))
}

// checkLease requires consent if the node could serve only while automatic failover is paused.
func (p *planner) checkLease() bool {
	if p.LeaseLoss == nil {
		return true
	}
	if !p.Request.Bootstrap && !p.requireLossConsent() {
		return p.refuseWithoutQuorum(p.LeaseLoss, nil)
	}
	p.notes = append(p.notes, fmt.Sprintf("automatic failover pauses until a majority of the voters is back; never "+
		"run %s where they cannot reach %s", strings.Join(p.LeaseLoss.Missing, ", "), p.Node.Name))
	return true
}

func (p *planner) checkCutAccepted() bool {
	if p.Target == nil {
		return true
	}
	p.require(admin.ConsentCut)
	if p.Request.Plan || p.Request.AcceptCut {
		return true
	}
	fact := fmt.Sprintf("%s after LSN %d would be removed from the history",
		plural.Count(p.Target.Quarantined, "record"), p.Target.LSN)
	return p.refuse(refusal.New(refusal.ReasonUnconfirmed, fact+"; confirmation is required", "confirm it, or pass --yes"))
}

// steps lists the steps of an allowed plan.
func (p *planner) steps() (steps []admin.PromoteStep) {
	add := func(action, format string, args ...any) {
		steps = append(steps, admin.PromoteStep{Action: action, Text: fmt.Sprintf(format, args...)})
	}
	name := p.Node.Name
	if p.Target != nil {
		add(Hold, "hold %s, so that it applies no further records", name)
	}
	if p.Node.HasHook && !p.staysActive() {
		add(RunHook, "run the pre_promote hook")
	}
	switch a := p.Archive; {
	case !p.usesArchive:
	case a.End != a.From:
		add(TakeArchive, "copy the records %d to %d from the archive", a.From.LSN+1, a.End.LSN)
	case p.Node.HasHook: // it may stop the last active, which then archives the rest of its log
		add(TakeArchive, "copy any records that were archived meanwhile")
	}
	switch {
	case p.Shipping != nil:
		add(EndShipping, "stop following the archive of %s", p.Shipping.Cluster)
	case p.TokenLoss != nil:
		add(ReinitializeToken, "reinitialize the token store with %s as the only voter", name)
	}
	if p.LeaseLoss != nil && p.Shipping == nil {
		add(PauseFailover, "pause automatic failover")
	}
	switch {
	case p.OnlySync:
		add(SetSync, "set the number of synchronous standbys to %d", *p.Request.Sync)
	case p.staysActive():
		add(StartEpoch, "confirm that %s is the active", name)
	default:
		add(StartEpoch, "take the token, fence the other nodes and start the epoch")
	}
	if p.Node.AbandonsVoters {
		add(DropFormerVoters, "stop waiting for the former voters")
	}
	if p.Target != nil {
		add(ReleaseHold, "release the hold")
	}
	return steps
}

// require records that the promotion needs a consent, whether or not the request gives it.
func (p *planner) require(consent string) {
	if !slices.Contains(p.consent, consent) {
		p.consent = append(p.consent, consent)
	}
}

// requireLossConsent records that the promotion needs consent to data loss, and reports whether the
// request gives it.
func (p *planner) requireLossConsent() bool {
	p.require(admin.ConsentDataLoss)
	return p.Request.AllowDataLoss
}

func (p *planner) need(fact Need) bool {
	p.Needs = fact
	return false
}

func (p *planner) refuse(all ...failover.Refusal) bool {
	p.Err = refusal.Set(&p.Result, all...)
	return false
}

// overridable returns a refusal that consent to data loss lifts.
func overridable(reason failover.Reason, fact, remedy string) failover.Refusal {
	return failover.Refusal{Reason: reason, Fact: fact, Remedy: remedy, Overridable: true}
}
