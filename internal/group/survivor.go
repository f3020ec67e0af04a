package group

import (
	"context"
	"fmt"
	"strings"
	"time"

	"repld/failover"
	"repld/internal/group/peers"
	"repld/internal/operate/admin"
)

// A raft token store whose majority is gone decides nothing, so nobody can be promoted. While a majority may come back that is right: the nodes that are missing could have an active among
// them. When a person says that they are gone for good (promote --allow-data-loss), the token log begins anew with the node that is to be promoted: see
// docs/operating/emergency.md.

// errMinority says what to do about a lost majority.
func (a API) errMinority(m *minority) error {
	return &admin.Error{Code: admin.CodeRefused, Message: fmt.Sprintf(
		"%v; start or reconnect one of them, or, if they are permanently lost, run replctl promote %s --sync 0 --allow-data-loss", m, a.o.Name)}
}

// anew is the token's record with which the log would begin anew.
func (a API) anew(opts failover.PromoteOptions) failover.Record {
	return failover.Anew(a.o.Name, a.nodes(), a.Fence.Epoch(), "token begun anew: "+opts.Reason, time.Now())
}

// planSurvivor is the plan of a promotion that begins the token log anew.
func (a API) planSurvivor(ctx context.Context, m *minority, opts failover.PromoteOptions) admin.PromoteResult {
	next := a.nextSync()
	if opts.K != nil {
		next.K = *opts.K
	}
	token := a.anew(opts)
	token.Rev = 1
	r := a.promoteResult(failover.Decide(failover.Situation{
		Candidate: a.o.Name, Nodes: a.nodes(), Answers: host(a).Survey(ctx), Token: token, Shared: true, Next: next, AllowDataLoss: true, Bootstrap: opts.Bootstrap,
	}))
	r.Plan, r.GivenUp = true, m.missing
	return r
}

// promoteSurvivor promotes this node although the token has lost its majority, if a person consents to what that gives up. Repeated after it was cut off it goes on where it was: the
// token answers from the new beginning on.
func (a API) promoteSurvivor(ctx context.Context, m *minority, req admin.PromoteRequest, opts failover.PromoteOptions, emit func(admin.Event)) (admin.PromoteResult, error) {
	plan := a.planSurvivor(ctx, m, opts)
	switch {
	case !req.AllowDataLoss:
		plan.Allowed, plan.Reasons, plan.LossSaid = false, []string{a.errMinority(m).Error()}, ""
		if req.Plan {
			return plan, nil
		}
		return plan, a.errMinority(m)
	case req.Plan:
		return plan, nil
	case !plan.Allowed:
		return plan, &admin.Error{Code: admin.CodeRefused, Message: strings.Join(plan.Reasons, "; ")}
	}
	for _, v := range m.missing {
		if a.answers(ctx, v) {
			return plan, &admin.Error{Code: admin.CodeRefused, Message: fmt.Sprintf("%s is still reachable, so it cannot be excluded; try again in a moment, or stop it first", v)}
		}
	}
	emit(admin.Event{Message: m.String()})
	emit(admin.Event{Message: fmt.Sprintf("reinitializing the token store with %s as the only voter; excluded until they reconnect: %s", a.o.Name, strings.Join(m.missing, ", "))})
	if err := a.Raft.BeginAnew(ctx, a.anew(opts)); err != nil {
		return plan, fmt.Errorf("reinitialize the token store: %w", err)
	}
	// It may be active in an epoch that the old token gave it, or wait for that one's answer.
	if err := a.Runner.Demote(ctx, "the token store was reinitialized"); err != nil {
		return plan, asAdmin(err)
	}
	r, err := a.promote(ctx, opts, emit)
	r.GivenUp = m.missing
	return r, err
}

// answers reports whether a voter shows a sign of life: then it is not gone, and may have an active with it.
func (a API) answers(ctx context.Context, voter string) bool {
	ctx, cancel := context.WithTimeout(ctx, peers.AskTimeout)
	defer cancel()
	var s peers.NodeState
	return a.Peers.Call(ctx, voter, peers.PathState, a.Gossip.epochState(), &s) == nil || !a.Voter.Suspected(voter)
}
