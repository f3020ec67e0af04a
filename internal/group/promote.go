package group

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"

	"repld/failover"
	"repld/failover/raftstore"
	"repld/internal/group/api"
	"repld/internal/group/archiving"
	"repld/internal/group/election"
	"repld/internal/group/history"
	"repld/internal/group/peers"
	"repld/internal/group/store"
	"repld/internal/group/syncset"
	"repld/internal/operate/admin"
	"repld/internal/operate/hooks"
	"repld/wal"
)

// promoter runs the promotions that an operator requests; [autoPromoter] runs the others. It has no
// state of its own: each request is a [promotion], and the role runner admits one at a time.
type promoter struct {
	o              *Options
	self           *nodeRole
	policy         *policy
	log            *wal.Log
	state          *store.State
	store          *store.Store
	hold           *applyHold
	peers          *peers.Client
	syncSet        *syncset.Manager
	follower       *follower
	standby        *standby
	fence          *failover.Fence
	token          failover.Store
	raft           *raftstore.Store
	quorum         quorumChecker
	runner         *failover.Runner
	gossip         *gossip
	survey         *surveyor
	host           *host
	lineage        *lineage
	members        *election.Members
	settingsWriter *settingsWriter
	voter          *election.Voter
	maintenance    *maintenance
	majority       *majorityPause
	lease          *election.Lease
	autoPromoter   *autoPromoter
	blockers       *promotionBlockers
	prePromote     *prePromoteHook
	hooks          *hooks.Runner
	archiver       *archiving.Archiver
	ship           *archiving.Shipper
	history        *history.History
	status         *api.Reporter
	logger         *slog.Logger
}

// promotion is one promotion by an operator. Every kind takes the same steps, and skips those that
// do not apply:
//
//  1. plan: resolve the recovery target, apply R5, and find what the archive adds
//  2. run the pre_promote hook
//  3. append the archived frames (R26)
//  4. end log shipping, or go on without a lost majority: reinitialize the token store, or pause
//     automatic failover
//  5. run the role state machine
//
// A dry run ends after step 1, and so does a refusal. The only change before that is the hold of a
// point-in-time promotion. Each change is listed in the result, also after an error.
type promotion struct {
	*promoter
	req  admin.PromoteRequest
	opts failover.PromoteOptions
	emit func(admin.Event)

	shipping bool        // this node is a log-shipping standby
	lost     *quorumLoss // set if the token store has no majority
	noLease  *quorumLoss // set if only the lease has none

	// Set by plan.
	target   *admin.RecoveryTarget
	archived *archiving.Continuation // nil if the archive is not needed
	// distrusted is set if R5 does not count this node's log.
	distrusted bool
	// unknownEnd is the newest archived position that the nodes do not account for, or zero.
	unknownEnd wal.Position
	// timeNotReached is set if the target is a time, and no frame after it was seen.
	timeNotReached bool

	notes, changes []string
}

// Promote implements [api.Promoter].
func (pr *promoter) Promote(ctx context.Context, req admin.PromoteRequest, emit func(admin.Event)) (admin.PromoteResult, error) {
	if k := req.Sync; k != nil && (*k < 0 || *k > len(pr.o.syncMembers())) {
		return admin.PromoteResult{}, admin.UsageErrorf("sync %d: the sync set has %d members", *k, len(pr.o.syncMembers()))
	}
	if req.Reason == "" {
		req.Reason = "by hand"
	}
	p := &promotion{promoter: pr, req: req, emit: emit, shipping: pr.ship.Shipping()}
	p.opts = failover.PromoteOptions{Reason: req.Reason, AllowDataLoss: req.AllowDataLoss, Bootstrap: req.Bootstrap, K: req.Sync}
	r, err := p.run(ctx)
	r.Notes, r.Changes = slices.Compact(p.notes), append(p.changes, r.Changes...)
	if p.target != nil {
		r.Moment = p.target
	}
	return r, api.WithCode(err)
}

func (p *promotion) run(ctx context.Context) (admin.PromoteResult, error) {
	if err := p.holdForTarget(); err != nil {
		return admin.PromoteResult{}, err
	}
	if !p.self.Active() || p.req.Sync != nil {
		p.lost, p.noLease = p.quorum.confirmLoss(ctx), p.majority.confirmLeaseLoss(ctx)
	}
	if p.lost == nil && !p.req.Plan {
		if err := p.ConfirmActive(ctx); err != nil {
			return admin.PromoteResult{}, err
		}
	}
	if p.lost == nil && p.self.Active() && p.req.Sync != nil && !p.abandonsVoters() {
		return p.changeSyncSet(ctx)
	}
	r, err := p.planAndExecute(ctx)
	var failed *admin.Error
	if p.lost != nil || !errors.As(api.WithCode(err), &failed) || failed.Code != admin.CodeFailed {
		return r, err
	}
	if p.lost = p.quorum.confirmLoss(ctx); p.lost != nil { // lost after the first check
		return p.planAndExecute(ctx)
	}
	if errors.Is(err, failover.ErrTimeout) {
		if why := p.tokenLogProblem(ctx); why != "" {
			return refuse(r, why)
		}
	}
	return r, err
}

// changeSyncSet serves a request with --sync on the node that is already the active.
func (p *promotion) changeSyncSet(ctx context.Context) (admin.PromoteResult, error) {
	r := p.promoteResult(failover.Plan{})
	r.Plan = p.req.Plan
	r, err := p.planPause(r)
	if err != nil && p.req.Plan {
		return r, nil // the refusal is the result of the dry run
	}
	if err == nil {
		err = p.pauseFailover()
	}
	if err != nil {
		return r, err
	}
	return p.syncSet.SetRequiredAcks(ctx, *p.req.Sync, p.req)
}

func (p *promotion) planAndExecute(ctx context.Context) (admin.PromoteResult, error) {
	if !p.req.Plan && !p.hasPreparation() {
		return p.execute(ctx) // the state machine plans before it changes anything
	}
	r, err := p.plan(ctx)
	r.Plan = true
	if p.req.Plan && !r.Allowed && len(r.Reasons) > 0 {
		return r, nil // the refusal is the result of the dry run
	}
	if p.req.Plan || err != nil {
		return r, err
	}
	return p.execute(ctx)
}

// hasPreparation reports whether a step may change something before the state machine runs.
func (p *promotion) hasPreparation() bool {
	if p.lost != nil || p.noLease != nil || p.shipping || p.req.IsPointInTime() || p.abandonsVoters() {
		return true
	}
	return !p.self.Active() && (p.hooks.HasPrePromote() || p.o.Archive.Enabled() && p.mayMissWrites())
}

// plan changes nothing. If the promotion is not allowed, the result has the reasons, and the error
// is the refusal.
func (p *promotion) plan(ctx context.Context) (r admin.PromoteResult, err error) {
	p.archived, p.timeNotReached = nil, false
	p.noteUnknownWrites(wal.Position{})
	if err := p.findTarget(ctx); err != nil {
		return r, err
	}
	var decided failover.Plan
	switch {
	case p.shipping:
		r, err = p.planShipped()
	case p.lost != nil:
		decided, r, err = p.planQuorumRecovery(ctx)
	default:
		decided, r, err = p.planWithToken(ctx)
	}
	if err != nil {
		return r, err
	}
	if p.abandonsVoters() && !p.req.AllowDataLoss {
		return refuse(r, "the former voters of this node could elect another active; if they are stopped for good, "+
			"repeat the command with --allow-data-loss")
	}
	if r, err = p.planPause(r); err != nil {
		return r, err
	}
	if r, err = p.planArchive(ctx, decided, r); err != nil {
		return r, err
	}
	if r, err = p.checkTimeReached(decided, r); err != nil {
		return r, err
	}
	if p.target != nil && !p.req.Plan && !p.req.AcceptCut {
		return r, refusal(fmt.Sprintf("%d records after LSN %d would be removed from the history; confirmation is required",
			p.target.Quarantined, p.target.LSN))
	}
	return r, nil
}

// planWithToken applies R5 to a survey. If the active is still reachable, a dry run also shows
// whether the promotion would be refused without it.
func (p *promotion) planWithToken(ctx context.Context) (failover.Plan, admin.PromoteResult, error) {
	decided, err := p.runner.Plan(ctx, p.opts)
	if err != nil {
		return decided, p.promoteResult(decided), err
	}
	if p.req.Plan && !p.self.Active() { // the active needs no promotion
		if why := p.blockers.checkNow(ctx); why != "" {
			decided.Allowed, decided.Reasons = false, append(decided.Reasons, why)
		}
	}
	r := p.promoteResult(decided)
	r.Already = p.self.Active()
	if !r.Allowed {
		return decided, r, &failover.RefusedError{Plan: decided, Phase: "survey"}
	}
	if holder := p.self.RemoteEpochHolder(); holder != "" && p.req.Plan && !p.opts.AllowDataLoss && p.target == nil {
		if why := failover.Unable(p.survey.takeoverInput(ctx, holder), p.o.Name); why != "" {
			r.WithoutActive = fmt.Sprintf("the promotion would be refused if %s did not answer: %s", holder, why)
		}
	}
	return decided, r, nil
}

// execute runs the steps after the plan. An interrupted call can be repeated.
func (p *promotion) execute(ctx context.Context) (r admin.PromoteResult, err error) {
	r, abandons := p.promoteResult(failover.Plan{}), p.abandonsVoters()
	if !p.self.Active() || p.lost != nil {
		if err := p.prePromote.ask(ctx, p.opts, p.report); err != nil {
			return r, err
		}
		if p.hooks.HasPrePromote() {
			p.changes = append(p.changes, "the pre_promote hook has run")
		}
	}
	p.autoPromoter.manualPromotions.Add(1)
	defer p.autoPromoter.manualPromotions.Add(-1)
	archivedTo, err := p.takeArchivedFrames(ctx)
	if err != nil {
		return r, err
	}
	switch {
	case p.shipping:
		err = p.endShipping(ctx)
	case p.lost != nil:
		err = p.reinitializeToken(ctx)
	default:
		err = p.pauseFailover()
	}
	if err != nil {
		return r, err
	}
	shippedTo := p.log.End().LSN
	r, err = p.takeOver(ctx, p.opts, p.emit)
	r.ArchivedTo = archivedTo
	if err == nil && r.LostFrom != 0 && p.unknownEnd.LSN >= r.LostFrom {
		r.LostTo = max(r.LostTo, p.unknownEnd.LSN)
		r.LossSummary = failover.Loss{From: r.LostFrom, To: r.LostTo, Unknown: true}.String()
	}
	if p.target != nil {
		shippedTo = p.target.LSN
	}
	if p.shipping {
		r.LossSummary = p.shippedLoss(shippedTo)
	}
	if p.lost != nil {
		r.ExcludedVoters = p.lost.missing
	}
	if err == nil && abandons {
		if err = p.settingsWriter.dropFormerVoters(); err == nil {
			p.changes = append(p.changes, p.o.Name+" no longer waits for its former voters")
		}
	}
	if err == nil && p.target != nil {
		err = p.finishRollback(&r)
	}
	return r, err
}

// abandonsVoters reports whether this node has no peers, and would serve only once voters of its
// former cluster agree (R16). It can never reach them, so the operator must vouch for them.
func (p *promotion) abandonsVoters() bool {
	if len(p.o.Peers) > 0 || p.maintenance.Get().On {
		return false
	}
	return len(p.members.Get().Begin(p.fence.Epoch()+1, p.o.Name, []string{p.o.Name}, false, 0).Former) > 0
}

func (p *promotion) report(line string) { p.emit(admin.Event{Message: line}) }

func refusal(why string) error { return &admin.Error{Code: admin.CodeRefused, Message: why} }

// refuse turns the plan r into a refusal.
func refuse(r admin.PromoteResult, why string) (admin.PromoteResult, error) {
	r.Allowed, r.Reasons = false, []string{why}
	return r, refusal(why)
}
