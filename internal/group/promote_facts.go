package group

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"repld/failover"
	"repld/internal/archive"
	"repld/internal/base/secret"
	"repld/internal/group/archiving"
	"repld/internal/group/promoteplan"
	"repld/internal/operate/admin"
)

// makePlan sets p.plan, collecting each fact that it needs. It changes nothing else on the node. An
// error means that a fact could not be collected; a refusal is part of the plan.
func (p *promotion) makePlan(ctx context.Context) (err error) {
	p.plan, p.archived, p.sourceArchived = promoteplan.Plan{}, nil, nil
	f := promoteplan.Facts{Request: p.req, TokenLoss: p.lost.fact(), LeaseLoss: p.noLease.fact()}
	if p.req.IsPointInTime() {
		f.Target, err = p.findTarget(ctx)
		if err != nil {
			return err
		}
		f.Archive = archiveFact(p.archived)
	}
	if p.shipping {
		of, url := p.ship.Source()
		f.Shipping = &promoteplan.Shipping{Cluster: of, URL: secret.RedactURL(url), End: p.log.End()}
		f.Shipping.Peers = p.o.DataPeers()
	}
	for {
		f.Node = p.nodeFacts() // again, because the last fact may have taken long
		p.plan = promoteplan.Make(f)
		if p.plan.Needs == promoteplan.Nothing {
			break
		}
		if err := p.collect(ctx, &f); err != nil {
			return err
		}
	}
	p.notes = append(p.notes, p.plan.Result.Notes...)
	if c := cmp.Or(p.sourceArchived, p.archived); c != nil {
		p.noteOmissions(*c)
	}
	if p.shipping {
		p.plan.Result.LossSummary = p.shippedLoss(p.plan.Last)
	}
	return nil
}

// collect adds to f the fact that p.plan needs.
func (p *promotion) collect(ctx context.Context, f *promoteplan.Facts) (err error) {
	switch p.plan.Needs {
	case promoteplan.NeedSyncChange:
		f.SyncChange = new(admin.PromoteResult)
		*f.SyncChange, err = p.setSync(ctx)
	case promoteplan.NeedSurvey:
		f.Survey, err = p.takeSurvey(ctx)
	case promoteplan.NeedSecondSurvey:
		f.SecondSurvey, err = p.takeSurvey(ctx)
	case promoteplan.NeedArchive:
		p.archived = new(p.listArchive(ctx, p.log.End()))
		f.Archive = archiveFact(p.archived)
	case promoteplan.NeedSourceArchive:
		p.sourceArchived = new(p.listArchive(ctx, p.plan.Result.From))
		f.SourceArchive = archiveFact(p.sourceArchived)
	case promoteplan.NeedLiveVoter:
		f.LiveVoter = new(p.findLiveVoter(ctx))
	case promoteplan.NeedWithoutActive:
		f.WithoutActive = new(p.forecastWithout(ctx, f.Node.Holder))
	default:
		panic(fmt.Sprintf("a promotion cannot collect fact %d", p.plan.Needs))
	}
	return err
}

func (p *promotion) nodeFacts() promoteplan.Node {
	return promoteplan.Node{
		Name:           p.o.Name,
		Active:         p.self.Active(),
		Epoch:          p.fence.Epoch(),
		Holder:         p.self.RemoteEpochHolder(),
		Applied:        p.state.Applied().LSN,
		Blank:          p.store.Blank(),
		Stateless:      p.state.MissingReason() != "",
		Held:           p.self.IsOnHold(),
		AbandonsVoters: p.abandonsVoters(),
		MayShrink:      p.policy.mayStartWithSmallerSyncSet(),
		SharedToken:    p.token.Shared(),
		HasHook:        p.hooks.HasPrePromote(),
		HasArchive:     p.o.Archive.Enabled(),
	}
}

// abandonsVoters returns [promoteplan.Node.AbandonsVoters].
func (p *promotion) abandonsVoters() bool {
	if len(p.o.Peers) > 0 || p.maintenance.Get().On {
		return false
	}
	return len(p.members.Get().Begin(p.fence.Epoch()+1, p.o.Name, []string{p.o.Name}, false, 0).Former) > 0
}

// takeSurvey applies R5 to the present answers of the nodes.
func (p *promotion) takeSurvey(ctx context.Context) (*promoteplan.Survey, error) {
	if p.lost != nil {
		decided := p.decideWithNewToken(ctx)
		return &promoteplan.Survey{Decided: decided, Result: p.promoteResult(decided)}, nil
	}
	decided, err := p.runner.Plan(ctx, p.plan.Options)
	if err != nil {
		return nil, err
	}
	s := &promoteplan.Survey{Decided: decided, Result: p.promoteResult(decided)}
	if p.req.Plan && !p.self.Active() { // the active needs no promotion
		s.Blocker = p.blockers.checkNow(ctx)
	}
	return s, nil
}

// forecastWithout returns why the promotion would be refused if holder did not answer, or "".
func (p *promotion) forecastWithout(ctx context.Context, holder string) string {
	why := failover.Unable(p.survey.takeoverInput(ctx, holder), p.o.Name)
	if why == "" {
		return ""
	}
	return fmt.Sprintf("the promotion would be refused if %s did not answer: %s", holder, why)
}

func archiveFact(c *archiving.Continuation) *promoteplan.Archive {
	failed := c.Problem != nil && !errors.Is(c.Problem, archive.ErrGap)
	return &promoteplan.Archive{From: c.From, End: c.End, Newest: c.Newest(), Failed: failed}
}

// fact returns m as a fact of a promotion, or nil if m is nil.
func (m *quorumLoss) fact() *promoteplan.QuorumLoss {
	if m == nil {
		return nil
	}
	return &promoteplan.QuorumLoss{Text: m.String(), Missing: m.missing}
}
