package group

import (
	"context"
	"time"

	"repld/failover/raftstore"
	"repld/internal/group/election"
	"repld/internal/operate/admin"
)

// With automatic failover, the active's lease needs a majority of the voters (R14). A token in a
// folder or in etcd outlives that majority, and so does a Raft log that is reinitialized or has
// admitted a new disk. The last survivor can then start an epoch, but could not serve in it. Once
// an operator declares the others lost, the promotion therefore pauses automatic failover, and the
// node resumes it when a majority is back. See docs/operating/emergency.md.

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

// countSupporters is like [quorumChecker.countReachable] for the lease of active. A node with a new
// data directory does not support it yet (R16), although the token log may have admitted that node.
func (mp *majorityPause) countSupporters(active string) (m quorumLoss, lost bool) {
	m, _ = mp.quorum.countReachable(mp.leaseVoters())
	known, beats := mp.members.Get().Incarnations, mp.voter.Heartbeats()
	m.discount(func(v string) bool { return v != active && !known[v].MayVote(beats[v].Inc) })
	return m, m.lacksMajority()
}

// confirmLeaseLoss returns the details if too few voters can support a lease, or else nil.
func (mp *majorityPause) confirmLeaseLoss(ctx context.Context) *quorumLoss {
	for began := time.Now(); mp.policy.leaseNeedsMajority(); time.Sleep(20 * time.Millisecond) {
		m, lost := mp.countSupporters(mp.o.Name)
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

// checkResume refuses to end the pause of a promotion while that would cost the active its lease.
// Excluded voters count as missing, because the token log readmits one before it supports a lease.
func (mp *majorityPause) checkResume() error {
	pause := mp.maintenance.Get()
	if !pause.On || pause.Reason != admin.QuorumPauseReason || !mp.o.autoFailover() {
		return nil
	}
	if m, _ := mp.countSupporters(pause.Node); len(m.reachable) > len(mp.leaseVoters())/2 {
		return nil
	}
	return admin.RefusedErrorf("%s would stop serving, because too few voters support it; %s",
		pause.Node, admin.QuorumPauseRemedy)
}

// resumeWithMajority ends the pause of a promotion once a majority can support a lease. Only the
// promoted node does so, because it may be serving without one until then.
func (mp *majorityPause) resumeWithMajority() {
	m := mp.maintenance.Get()
	if !m.On || m.Reason != admin.QuorumPauseReason || m.Node != mp.o.Name {
		return
	}
	if mp.checkResume() == nil {
		// If an operator has paused meanwhile, that setting has this version and stays.
		m.Version, m.On, m.Reason, m.At = m.Version+1, false, "a majority of the voters is back", time.Now().Unix()
		mp.maintenance.adopt(m)
	}
}
