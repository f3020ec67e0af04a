package group

import (
	"context"
	"time"

	"repld/failover/raftstore"
	"repld/internal/group/election"
)

// With automatic failover, the active's lease needs a majority of the voters (R14). A token in a
// folder or in etcd outlives that majority, and so does a Raft log that has admitted a node with a
// new disk. The last survivor can then start an epoch, but could not serve in it. Once an operator
// declares the others lost, the promotion therefore pauses automatic failover, and the node resumes
// it when a majority is back. See docs/operating/emergency.md.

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

// countSupporters is like [quorumChecker.countReachable] for the lease. A node with a new data
// directory does not support it yet (R16), although the token log may have admitted that node.
func (mp *majorityPause) countSupporters() (m quorumLoss, lost bool) {
	m, _ = mp.quorum.countReachable(mp.leaseVoters())
	known := mp.members.Get().Incarnations
	m.discount(func(v string) bool {
		b, _ := mp.voter.LastHeartbeat(v)
		return v != mp.o.Name && !known[v].MayVote(b.Inc)
	})
	return m, m.lacksMajority()
}

// confirmLeaseLoss returns the details if too few voters can support a lease, or else nil.
func (mp *majorityPause) confirmLeaseLoss(ctx context.Context) *quorumLoss {
	for began := time.Now(); mp.policy.leaseNeedsMajority(); time.Sleep(20 * time.Millisecond) {
		m, lost := mp.countSupporters()
		// A Raft token store that answers has a majority, whatever this node suspects.
		if !lost || (mp.raft != nil && len(m.replaced) == 0) {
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
	if _, lost := mp.countSupporters(); !lost {
		// If an operator has paused meanwhile, that setting has this version and stays.
		m.Version, m.On, m.Reason, m.At = m.Version+1, false, "a majority of the voters is back", time.Now().Unix()
		mp.maintenance.adopt(m)
	}
}
