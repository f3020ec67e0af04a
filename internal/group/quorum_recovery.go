package group

import (
	"cmp"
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

// recoveryToken returns the token record with which the Raft log would be reinitialized.
func (pr *promoter) recoveryToken(opts failover.PromoteOptions) failover.Record {
	return failover.Anew(pr.o.Name, pr.policy.dataNodes(), pr.fence.Epoch(), "token begun anew: "+opts.Reason, time.Now())
}

// planQuorumRecovery plans a promotion that reinitializes the Raft log.
func (p *promotion) planQuorumRecovery(ctx context.Context) (failover.Plan, admin.PromoteResult, error) {
	next := p.policy.nextEpochSyncSet()
	if p.opts.K != nil {
		next.K = *p.opts.K
	}
	token := p.recoveryToken(p.opts)
	token.Rev = 1
	decided := failover.Decide(failover.DecisionInput{
		Candidate: p.o.Name, Nodes: p.policy.dataNodes(), Answers: p.survey.askAll(ctx), Token: token, Shared: true, Next: next,
		AllowDataLoss: true, Bootstrap: p.opts.Bootstrap, Cut: p.opts.Cut,
	})
	r := p.promoteResult(decided)
	r.ExcludedVoters = p.lost.missing
	var err error
	switch {
	case !p.req.AllowDataLoss:
		r, err = p.refuseWithoutQuorum(r, p.lost)
	case !r.Allowed:
		err = refusal(strings.Join(r.Reasons, "; "))
	case !p.req.Plan:
		if err = p.checkVotersGone(ctx); err != nil {
			r, err = refuse(r, err.Error())
		}
	}
	return decided, r, err
}

// refuseWithoutQuorum refuses a promotion that lacks both a majority and the operator's consent.
func (p *promotion) refuseWithoutQuorum(r admin.PromoteResult, lost *quorumLoss) (admin.PromoteResult, error) {
	r.LossSummary = ""
	remedy := "run replctl promote " + p.o.Name + " --sync 0 --allow-data-loss"
	if p.target != nil {
		remedy = "repeat the command with --allow-data-loss"
	}
	return refuse(r, fmt.Sprintf("%v; start or reconnect one of them, or, if they are permanently lost, %s", lost, remedy))
}

// checkVotersGone refuses to exclude a voter that shows any sign of life.
func (p *promotion) checkVotersGone(ctx context.Context) error {
	for _, v := range p.lost.missing {
		if p.voterAlive(ctx, v) {
			return refusal(v + " is still reachable, so it cannot be excluded; try again in a moment, or stop it first")
		}
	}
	return nil
}

// reinitializeToken makes this node the only voter of a new Raft log. The token store is available
// from then on, so a repeated command does not come here again.
func (p *promotion) reinitializeToken(ctx context.Context) error {
	if len(p.changes) > 0 { // the steps since the plan may have taken long
		if err := p.checkVotersGone(ctx); err != nil {
			return err
		}
	}
	p.report(p.lost.String())
	p.report(fmt.Sprintf("reinitializing the token store with %s as the only voter; excluded until they reconnect: %s",
		p.o.Name, strings.Join(p.lost.missing, ", ")))
	if err := p.raft.BeginAnew(ctx, p.recoveryToken(p.opts)); err != nil {
		return fmt.Errorf("reinitialize the token store: %w", err)
	}
	p.changes = append(p.changes, "the token store was reinitialized")
	// This node may be active in an epoch from the old token store, or may be waiting for that
	// store to reply.
	return p.runner.Demote(ctx, "the token store was reinitialized")
}

// tokenLogProblem returns the result of [newVotersProblem] for the present status of all nodes.
func (pr *promoter) tokenLogProblem(ctx context.Context) string {
	if pr.raft == nil {
		return ""
	}
	return newVotersProblem(pr.status.Cluster.Status(ctx, pr.status.NodeStatus(), false))
}

// newVotersProblem explains a Raft log that lacks a majority although enough voters run, because
// they have new disks and only a majority can admit them. It returns "" in any other situation.
func newVotersProblem(c admin.ClusterStatus) string {
	var voting, waiting []string
	for _, n := range c.Nodes {
		switch {
		case n.Token == nil:
		case n.Token.Started:
			voting = append(voting, n.Node)
		default:
			waiting = append(waiting, n.Node)
		}
	}
	if len(voting) == 0 || len(waiting) == 0 || len(voting) > len(c.Nodes)/2 {
		return ""
	}
	remedy := fmt.Sprintf("stop every node, move DATA/groups/%s/token/raft away on %s, and start them again",
		cmp.Or(c.Group, Default), strings.Join(voting, ", "))
	if len(voting)+len(waiting) < len(c.Nodes) { // a new log needs all voters
		remedy = "stop " + strings.Join(waiting, ", ") + " and run replctl promote --sync 0 --allow-data-loss on a node with data"
	}
	return fmt.Sprintf("the token log has no majority, because these voters have lost their part of it: %s; start any other voter, or, "+
		"if the disks are lost for good, %s (docs/operating/automatic-failover.md)", strings.Join(waiting, ", "), remedy)
}

// voterAlive reports whether a voter shows any sign of life. Such a voter is not lost and may be
// supporting an active.
func (pr *promoter) voterAlive(ctx context.Context, voter string) bool {
	ctx, cancel := context.WithTimeout(ctx, pr.peers.Timeouts.Survey())
	defer cancel()
	var s peers.NodeState
	return pr.peers.Call(ctx, voter, peers.PathState, pr.gossip.epochState(), &s) == nil || !pr.voter.Suspected(voter)
}

// planPause refuses the allowed plan r if it needs a pause to which the operator has not consented.
func (p *promotion) planPause(r admin.PromoteResult) (admin.PromoteResult, error) {
	if p.noLease == nil {
		return r, nil
	}
	if !p.req.AllowDataLoss && !p.req.Bootstrap {
		return p.refuseWithoutQuorum(r, p.noLease)
	}
	p.notes = append(p.notes, fmt.Sprintf("automatic failover pauses until a majority of the voters is back; never "+
		"run %s where they cannot reach %s",
		strings.Join(p.noLease.missing, ", "), p.o.Name))
	return r, nil
}

// pauseFailover lets this node serve without a majority, if the plan needs that.
func (p *promotion) pauseFailover() error {
	if p.noLease == nil || p.req.Plan || p.maintenance.Get().On {
		return nil
	}
	if err := p.maintenance.SetByOperator(true, quorumPauseReason); err != nil {
		return err
	}
	p.changes = append(p.changes, "automatic failover was paused")
	return nil
}
