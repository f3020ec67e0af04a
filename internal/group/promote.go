package group

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"time"

	"repld/failover"
	"repld/failover/raftstore"
	"repld/internal/group/api"
	"repld/internal/group/archiving"
	"repld/internal/group/election"
	"repld/internal/group/history"
	"repld/internal/group/peers"
	"repld/internal/group/promoteplan"
	"repld/internal/group/refusal"
	"repld/internal/group/store"
	"repld/internal/group/syncset"
	"repld/internal/operate/admin"
	"repld/internal/operate/events"
	"repld/internal/operate/hooks"
	"repld/wal"
)

// promoter runs the promotions that an operator requests; [autoPromoter] runs the others. Each
// request is a [promotion], and the role runner admits one at a time.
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
	importer       Importer
	now            func() time.Time // the agreed time
	events         *events.Log
	status         *api.Reporter
	logger         *slog.Logger
}

// promotion is one promotion by an operator. It collects facts (promote_facts.go), has
// [promoteplan.Make] turn them into a plan, and executes the steps of that plan.
//
// A dry run ends with the plan, and so does a refusal. The only change before that is the hold of a
// point-in-time promotion. Each change is listed in the result, also after an error.
type promotion struct {
	*promoter
	req  admin.PromoteRequest
	emit func(admin.Event)

	shipping bool        // this node is a log-shipping standby
	lost     *quorumLoss // set if the token store has no majority
	noLease  *quorumLoss // set if the lease would have none

	// Set by makePlan.
	plan           promoteplan.Plan
	target         *admin.RecoveryTarget
	archived       *archiving.Continuation // of this node's log; nil if the archive was not listed
	sourceArchived *archiving.Continuation // of the log that the survey has chosen, or nil

	// Set by the steps.
	result     admin.PromoteResult
	archivedTo wal.LSN // the last record that was taken from the archive

	notes, changes []string
}

// Promote implements [api.Promoter].
func (pr *promoter) Promote(ctx context.Context, req admin.PromoteRequest, emit func(admin.Event)) (admin.PromoteResult, error) {
	req.Shrink = req.Shrink && pr.policy.mayStartWithSmallerSyncSet()
	if k := req.Sync; k != nil && (*k < 0 || *k > len(pr.o.syncMembers())) {
		return admin.PromoteResult{}, admin.UsageErrorf("sync %d: the sync set has %d members", *k, len(pr.o.syncMembers()))
	}
	if req.Reason == "" {
		req.Reason = "by hand"
	}
	p := &promotion{promoter: pr, req: req, emit: emit, shipping: pr.ship.Shipping()}
	p.noteRaisedSync()
	r, err := p.run(ctx)
	r.Notes, r.Changes = slices.Compact(p.notes), append(p.changes, r.Changes...)
	if p.target != nil {
		r.Moment = p.target
	}
	return r, api.WithCode(err)
}

func (p *promotion) run(ctx context.Context) (admin.PromoteResult, error) {
	if p.hurries() && p.token.Shared() {
		return p.lowerSyncOfCandidate(ctx)
	}
	if err := p.holdForTarget(); err != nil {
		return admin.PromoteResult{}, err
	}
	if !p.self.Active() || p.req.Sync != nil {
		if !p.confirmTokenLoss(ctx) {
			p.noLease = p.majority.confirmLeaseLoss(ctx)
		}
	}
	if p.lost == nil && !p.req.Plan {
		if err := p.ConfirmActive(ctx); err != nil {
			return admin.PromoteResult{}, err
		}
	}
	r, err := p.planAndExecute(ctx)
	if p.lost != nil || p.plan.OnlySync || admin.CodeOf(api.WithCode(err)) != admin.CodeFailed {
		return r, err
	}
	if p.confirmTokenLoss(ctx) { // lost after the first check
		return p.planAndExecute(ctx)
	}
	if errors.Is(err, failover.ErrTimeout) {
		if why := p.tokenLogProblem(ctx); why != nil {
			err = refusal.Set(&r, *why)
		}
	}
	return r, err
}

// confirmTokenLoss reports whether the token store has no majority, and sets p.lost accordingly.
func (p *promotion) confirmTokenLoss(ctx context.Context) bool {
	p.lost, p.noLease = p.quorum.confirmLoss(ctx), nil
	if p.lost != nil && len(p.lost.replaced) > 0 && p.policy.leaseNeedsMajority() {
		// The new token log readmits a rebuilt node at once, long before that supports a lease.
		// Without one there is no pause, so that the survivor elects itself after a restart.
		p.noLease = p.lost
	}
	return p.lost != nil
}

func (p *promotion) planAndExecute(ctx context.Context) (admin.PromoteResult, error) {
	err := p.makePlan(ctx)
	switch {
	case err != nil:
		return p.plan.Result, err
	case p.req.Plan:
		return p.plan.Result, nil // a refusal is the result of the dry run
	case p.plan.Err != nil:
		return p.plan.Result, p.plan.Err
	}
	p.result, p.archivedTo = p.promoteResult(failover.Plan{}), 0
	if err := p.execute(ctx); err != nil {
		return p.result, err
	}
	p.result.Steps = p.plan.Result.Steps
	return p.result, nil
}

// execute runs the steps of the plan, up to the first error. An interrupted call can be repeated.
func (p *promotion) execute(ctx context.Context) error {
	exclusive := false
	for _, step := range p.plan.Result.Steps {
		// An automatic promotion may still win while the hook runs, but not after that.
		if !exclusive && step.Action != promoteplan.Hold && step.Action != promoteplan.RunHook {
			exclusive = true
			p.autoPromoter.manualPromotions.Add(1)
			defer p.autoPromoter.manualPromotions.Add(-1)
		}
		if err := p.runStep(ctx, step.Action); err != nil {
			return err
		}
	}
	return nil
}

func (p *promotion) runStep(ctx context.Context, action string) (err error) {
	switch action {
	case promoteplan.Hold: // holdForTarget has done it, so that the facts stay true
	case promoteplan.RunHook:
		err = p.runHook(ctx)
	case promoteplan.TakeArchive:
		p.archivedTo, err = p.takeArchivedFrames(ctx)
	case promoteplan.EndShipping:
		err = p.endShipping(ctx)
	case promoteplan.ReinitializeToken:
		err = p.reinitializeToken(ctx)
	case promoteplan.PauseFailover:
		err = p.pauseFailover()
	case promoteplan.SetSync:
		p.result, err = p.setSync(ctx)
	case promoteplan.StartEpoch:
		p.result, err = p.startEpoch(ctx)
	case promoteplan.DropFormerVoters:
		err = p.dropFormerVoters()
	case promoteplan.ReleaseHold:
		err = p.finishRollback(&p.result)
	default:
		panic("a promotion has no step " + action)
	}
	return err
}

func (p *promotion) runHook(ctx context.Context) error {
	if err := p.prePromote.ask(ctx, p.plan.Options, p.report); err != nil {
		return err
	}
	p.changes = append(p.changes, "the pre_promote hook has run")
	return nil
}

// startEpoch has the role state machine promote this node, and adds what the earlier steps know.
func (p *promotion) startEpoch(ctx context.Context) (admin.PromoteResult, error) {
	// The caller may leave during a long wait, and the hold must still be released.
	if p.target != nil {
		ctx = context.WithoutCancel(ctx)
		p.host.writer.formerUsers.Store(p.req.FormerUsers)
	}
	if p.hurries() { // without a shared token, only a new grant can tell the standbys of a lower k
		if err := p.runner.Demote(ctx, "an operator promotes it with --sync"); err != nil {
			return p.result, err
		}
	}
	shippedTo := p.log.End().LSN
	r, err := p.takeOver(ctx, p.plan.Options, p.emit)
	r.ArchivedTo = p.archivedTo
	if err == nil && r.LostFrom != 0 && p.plan.UnknownEnd.LSN >= r.LostFrom {
		r.LostTo = max(r.LostTo, p.plan.UnknownEnd.LSN)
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
	return r, err
}

func (p *promotion) dropFormerVoters() error {
	if err := p.settingsWriter.dropFormerVoters(); err != nil {
		return err
	}
	p.changes = append(p.changes, p.o.Name+" no longer waits for its former voters")
	return nil
}

func (p *promotion) report(line string) { p.emit(admin.Event{Message: line}) }
