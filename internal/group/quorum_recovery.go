package group

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"repld/failover"
	"repld/internal/group/peers"
	"repld/internal/group/promoteplan"
	"repld/internal/group/refusal"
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

// decideWithNewToken applies R5 to a survey as if the Raft log had been reinitialized, which only
// happens with consent to data loss.
func (p *promotion) decideWithNewToken(ctx context.Context) failover.Plan {
	opts, next := p.plan.Options, p.policy.nextEpochSyncSet()
	if opts.K != nil {
		next.K = *opts.K
	}
	token := p.recoveryToken(opts)
	token.Rev = 1
	return failover.Decide(failover.DecisionInput{
		Candidate: p.o.Name, Nodes: p.policy.dataNodes(), Answers: p.survey.askAll(ctx), Token: token, Shared: true, Next: next,
		AllowDataLoss: true, Bootstrap: opts.Bootstrap, Cut: opts.Cut,
	})
}

// findLiveVoter returns a missing voter that shows any sign of life, or "". One that runs with a
// new data directory has lost its vote, so it supports no active.
func (p *promotion) findLiveVoter(ctx context.Context) string {
	for _, v := range p.lost.missing {
		replaced := slices.Contains(p.lost.replaced, v) && !p.quorum.condition(v).CanVote()
		if !replaced && p.voterAlive(ctx, v) {
			return v
		}
	}
	return ""
}

// reinitializeToken makes this node the only voter of a new Raft log. The token store is available
// from then on, so a repeated command does not come here again.
func (p *promotion) reinitializeToken(ctx context.Context) error {
	if len(p.changes) > 0 { // the steps since the plan may have taken long
		if v := p.findLiveVoter(ctx); v != "" {
			return refusal.Error(promoteplan.VoterReachable(v))
		}
	}
	p.report(p.lost.String())
	p.report(fmt.Sprintf("reinitializing the token store with %s as the only voter; excluded until they reconnect: %s",
		p.o.Name, strings.Join(p.lost.missing, ", ")))
	if err := p.raft.BeginAnew(ctx, p.recoveryToken(p.plan.Options)); err != nil {
		return fmt.Errorf("reinitialize the token store: %w", err)
	}
	p.changes = append(p.changes, "the token store was reinitialized")
	// This node may be active in an epoch from the old token store, or may be waiting for that
	// store to reply.
	return p.runner.Demote(ctx, "the token store was reinitialized")
}

// tokenLogProblem returns the result of [newVotersProblem] for the present status of all nodes.
func (pr *promoter) tokenLogProblem(ctx context.Context) *failover.Refusal {
	if pr.raft == nil {
		return nil
	}
	return newVotersProblem(pr.status.Cluster.Status(ctx, pr.status.NodeStatus(), false))
}

// newVotersProblem explains a Raft log that lacks a majority although enough voters run, because
// they have new disks and only a majority can admit them. It returns nil in any other situation.
func newVotersProblem(c admin.ClusterStatus) *failover.Refusal {
	var moves, waiting []string
	for _, n := range c.Nodes {
		switch {
		case n.Token == nil:
		case n.Token.Started:
			dir := cmp.Or(n.Token.Dir, "the group's directory token/raft")
			moves = append(moves, dir+" away on "+n.Node)
		default:
			waiting = append(waiting, n.Node)
		}
	}
	if len(moves) == 0 || len(waiting) == 0 || len(moves) > len(c.Nodes)/2 {
		return nil
	}
	remedy := "stop every node, move " + strings.Join(moves, " and ") + ", and start them again"
	if len(moves)+len(waiting) < len(c.Nodes) { // a new log needs all voters
		remedy = "stop " + strings.Join(waiting, ", ") + " and run replctl promote --sync 0 --allow-data-loss on a node with data"
	}
	fact := "the token log has no majority, because these voters have lost their part of it: " + strings.Join(waiting, ", ")
	remedy = "start any other voter, or, if the disks are lost for good, " + remedy + " (docs/operating/automatic-failover.md)"
	return new(refusal.New(failover.ReasonNoQuorum, fact, remedy))
}

// voterAlive reports whether a voter shows any sign of life. Such a voter is not lost and may be
// supporting an active.
func (pr *promoter) voterAlive(ctx context.Context, voter string) bool {
	ctx, cancel := context.WithTimeout(ctx, pr.peers.Timeouts.Survey())
	defer cancel()
	var s peers.NodeState
	return pr.peers.Call(ctx, voter, peers.PathState, pr.gossip.epochState(), &s) == nil || !pr.voter.Suspected(voter)
}

// pauseFailover lets this node serve without a majority.
func (p *promotion) pauseFailover() error {
	if p.maintenance.Get().On {
		return nil
	}
	if err := p.maintenance.SetByOperator(true, admin.QuorumPauseReason); err != nil {
		return err
	}
	p.changes = append(p.changes, "automatic failover was paused")
	return nil
}
