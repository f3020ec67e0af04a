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

// A Raft token store without a majority accepts no writes, so no node can be promoted. That is
// correct while the majority may return, because one of the missing nodes could be active. When an
// operator declares them permanently lost (promote --allow-data-loss), the Raft log is
// reinitialized with only the node being promoted. See docs/operating/emergency.md.

// errQuorumLost returns an error that explains how to recover from a lost quorum.
func (a API) errQuorumLost(m *quorumLoss) error {
	return &admin.Error{Code: admin.CodeRefused, Message: fmt.Sprintf(
		"%v; start or reconnect one of them, or, if they are permanently lost, run replctl promote %s --sync 0 --allow-data-loss", m, a.o.Name)}
}

// recoveryToken returns the token record with which the Raft log would be reinitialized.
func (a API) recoveryToken(opts failover.PromoteOptions) failover.Record {
	return failover.Anew(a.o.Name, a.dataNodes(), a.Fence.Epoch(), "token begun anew: "+opts.Reason, time.Now())
}

// planQuorumRecovery returns the plan of a promotion that reinitializes the Raft log.
func (a API) planQuorumRecovery(ctx context.Context, m *quorumLoss, opts failover.PromoteOptions) admin.PromoteResult {
	next := a.nextEpochSyncSet()
	if opts.K != nil {
		next.K = *opts.K
	}
	token := a.recoveryToken(opts)
	token.Rev = 1
	r := a.promoteResult(failover.Decide(failover.DecisionInput{
		Candidate: a.o.Name, Nodes: a.dataNodes(), Answers: host(a).Survey(ctx), Token: token, Shared: true, Next: next, AllowDataLoss: true, Bootstrap: opts.Bootstrap,
	}))
	r.Plan, r.ExcludedVoters = true, m.missing
	return r
}

// promoteWithoutQuorum promotes this node although the token store has lost its majority, provided
// that the operator allows data loss. An interrupted call can be repeated and resumes where it
// stopped, because the token store is available again once it is reinitialized.
func (a API) promoteWithoutQuorum(ctx context.Context, m *quorumLoss, req admin.PromoteRequest, opts failover.PromoteOptions, emit func(admin.Event)) (admin.PromoteResult, error) {
	plan := a.planQuorumRecovery(ctx, m, opts)
	switch {
	case !req.AllowDataLoss:
		plan.Allowed, plan.Reasons, plan.LossSummary = false, []string{a.errQuorumLost(m).Error()}, ""
		if req.Plan {
			return plan, nil
		}
		return plan, a.errQuorumLost(m)
	case req.Plan:
		return plan, nil
	case !plan.Allowed:
		return plan, &admin.Error{Code: admin.CodeRefused, Message: strings.Join(plan.Reasons, "; ")}
	}
	for _, v := range m.missing {
		if a.voterAlive(ctx, v) {
			return plan, &admin.Error{Code: admin.CodeRefused, Message: fmt.Sprintf("%s is still reachable, so it cannot be excluded; try again in a moment, or stop it first", v)}
		}
	}
	emit(admin.Event{Message: m.String()})
	emit(admin.Event{Message: fmt.Sprintf("reinitializing the token store with %s as the only voter; excluded until they reconnect: %s", a.o.Name, strings.Join(m.missing, ", "))})
	if err := a.Raft.BeginAnew(ctx, a.recoveryToken(opts)); err != nil {
		return plan, fmt.Errorf("reinitialize the token store: %w", err)
	}
	// This node may be active in an epoch from the old token store, or may be waiting for that
	// store to reply.
	if err := a.Runner.Demote(ctx, "the token store was reinitialized"); err != nil {
		return plan, toAdminError(err)
	}
	r, err := a.promote(ctx, opts, emit)
	r.ExcludedVoters = m.missing
	return r, err
}

// voterAlive reports whether a voter shows any sign of life. Such a voter is not lost and may be
// supporting an active.
func (a API) voterAlive(ctx context.Context, voter string) bool {
	ctx, cancel := context.WithTimeout(ctx, peers.SurveyTimeout)
	defer cancel()
	var s peers.NodeState
	return a.Peers.Call(ctx, voter, peers.PathState, a.Gossip.epochState(), &s) == nil || !a.Voter.Suspected(voter)
}
