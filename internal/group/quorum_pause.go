package group

import (
	"context"
	"slices"
	"time"

	"repld/failover/raftstore"
	"repld/internal/group/election"
)

// With automatic failover, the active's lease needs a majority of the voters (R14). A token in a
// folder or in etcd outlives that majority, so the last survivor can start an epoch, but could not
// serve in it. Once an operator declares the others lost, the promotion therefore pauses automatic
// failover, and the node resumes it when a majority is back. See docs/operating/emergency.md.

// quorumPauseReason marks the maintenance mode that a promotion has set.
const quorumPauseReason = "promoted without a majority of the voters; ends when a majority is back"

// majorityPause detects that too few voters are left for a lease, and ends the pause of automatic
// failover that a promotion sets in that case.
type majorityPause struct {
	o           *Options
	policy      *policy
	raft        *raftstore.Store
	quorum      quorumChecker
	members     *election.Members
	voter       *election.Voter
	maintenance *maintenance
}

// leaseVoters returns the nodes of which the lease needs a majority, including this one.
func (mp *majorityPause) leaseVoters() []string {
	return append([]string{mp.o.Name}, mp.members.Get().Voting(mp.o.PeerNames())...)
}

// confirmLeaseLoss returns the details if too few voters are reachable for a lease, or else nil.
// With a Raft token store, [quorumChecker.confirmLoss] covers that.
func (mp *majorityPause) confirmLeaseLoss(ctx context.Context) *quorumLoss {
	for began := time.Now(); mp.raft == nil && mp.policy.leaseNeedsMajority(); time.Sleep(20 * time.Millisecond) {
		m, lost := mp.quorum.countReachable(mp.leaseVoters())
		if !lost {
			break
		}
		if time.Since(began) >= mp.o.Timeouts().Status() || ctx.Err() != nil {
			return &m
		}
	}
	return nil
}

// resumeWithMajority ends the pause of a promotion once a majority can support a lease. Only the
// promoted node does so, because it may be serving without one until then.
func (mp *majorityPause) resumeWithMajority() {
	m := mp.maintenance.Get()
	if !m.On || m.Reason != quorumPauseReason || m.Node != mp.o.Name {
		return
	}
	voters, _ := mp.quorum.countReachable(mp.leaseVoters())
	voting := slices.DeleteFunc(voters.reachable, func(v string) bool {
		b, heard := mp.voter.LastHeartbeat(v)
		return v != mp.o.Name && !(heard && b.Members != nil && b.Members.Incarnations[v].MayVote(b.Inc))
	})
	if len(voting) > voters.voters/2 {
		// If an operator has paused meanwhile, that setting has this version and stays.
		m.Version, m.On, m.Reason, m.At = m.Version+1, false, "a majority of the voters is back", time.Now().Unix()
		mp.maintenance.adopt(m)
	}
}
