package group

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"repld/internal/operate/admin"
)

// With automatic failover, the active's lease needs a majority of the voters (R14). A token in a
// folder or in etcd outlives that majority, so the last survivor can start an epoch, but could not
// serve in it. Once an operator declares the others lost, the promotion therefore pauses automatic
// failover, and the node resumes it when a majority is back. See docs/operating/emergency.md.

// quorumPauseReason marks the maintenance mode that a promotion has set.
const quorumPauseReason = "promoted without a majority of the voters; ends when a majority is back"

// leaseVoters returns the nodes of which the lease needs a majority, including this one.
func (g *Group) leaseVoters() []string {
	return append([]string{g.o.Name}, g.Members.Get().Voting(g.o.PeerNames())...)
}

// confirmLeaseLoss returns the details if too few voters are reachable for a lease, or else nil.
// With a Raft token store, [quorumChecker.confirmLoss] covers that.
func (g *Group) confirmLeaseLoss(ctx context.Context) *quorumLoss {
	for began := time.Now(); g.Raft == nil && g.leaseNeedsMajority(); time.Sleep(20 * time.Millisecond) {
		m, lost := g.quorum.countReachable(g.leaseVoters())
		if !lost {
			break
		}
		if time.Since(began) >= quorumProbeTimeout || ctx.Err() != nil {
			return &m
		}
	}
	return nil
}

// planPause refuses the allowed plan r if it needs a pause to which the operator has not consented.
func (p *promotion) planPause(r admin.PromoteResult) (admin.PromoteResult, error) {
	if p.noLease == nil {
		return r, nil
	}
	if !p.req.AllowDataLoss && !p.req.Bootstrap {
		return p.refuseWithoutQuorum(r, p.noLease)
	}
	p.notes = append(p.notes, fmt.Sprintf("automatic failover pauses until a majority of the voters is back; never run %s where they cannot reach %s",
		strings.Join(p.noLease.missing, ", "), p.o.Name))
	return r, nil
}

// pauseFailover lets this node serve without a majority, if the plan needs that.
func (p *promotion) pauseFailover() error {
	if p.noLease == nil || p.req.Plan || p.Maintenance.Get().On {
		return nil
	}
	if err := p.Maintenance.SetByOperator(true, quorumPauseReason); err != nil {
		return err
	}
	p.changes = append(p.changes, "automatic failover was paused")
	return nil
}

// resumeWithMajority ends the pause of a promotion once a majority can support a lease. Only the
// promoted node does so, because it may be serving without one until then.
func (g *Group) resumeWithMajority() {
	m := g.Maintenance.Get()
	if !m.On || m.Reason != quorumPauseReason || m.Node != g.o.Name {
		return
	}
	voters, _ := g.quorum.countReachable(g.leaseVoters())
	voting := slices.DeleteFunc(voters.reachable, func(v string) bool {
		b, heard := g.Voter.LastHeartbeat(v)
		return v != g.o.Name && !(heard && b.Members != nil && b.Members.Incarnations[v].MayVote(b.Inc))
	})
	if len(voting) > voters.voters/2 {
		// If an operator has paused meanwhile, that setting has this version and stays.
		m.Version, m.On, m.Reason, m.At = m.Version+1, false, "a majority of the voters is back", time.Now().Unix()
		g.Maintenance.adopt(m)
	}
}
