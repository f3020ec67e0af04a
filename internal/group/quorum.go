package group

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"repld/failover"
	"repld/failover/raftstore"
	"repld/replicate"
)

// quorumChecker checks whether the token's Raft log has a majority of its voters.
type quorumChecker struct {
	o         *Options
	raft      *raftstore.Store // nil with other token stores; no voter is then reported missing
	mesh      *replicate.Mesh
	suspected func(node string) bool
	condition func(node string) failover.Condition
}

// excludedVoters returns the voters that an operator excluded in a quorum recovery and that have
// not returned yet.
func (q quorumChecker) excludedVoters() []string {
	if q.raft == nil {
		return nil
	}
	return q.raft.Away()
}

// quorumLoss describes a set of voters that has lost its majority.
type quorumLoss struct {
	voters    int
	reachable []string // includes this node
	missing   []string
	replaced  []string // those of missing that run, but with a new data directory
}

func (m quorumLoss) lacksMajority() bool { return len(m.reachable) <= m.voters/2 }

// discount counts the reachable voters that have no vote yet as missing.
func (m *quorumLoss) discount(isReplaced func(voter string) bool) {
	var voting []string
	for _, v := range m.reachable {
		if isReplaced(v) {
			m.missing, m.replaced = append(m.missing, v), append(m.replaced, v)
		} else {
			voting = append(voting, v)
		}
	}
	m.reachable = voting
}

func (m quorumLoss) String() string {
	text := fmt.Sprintf("quorum lost: %d of %d voters are reachable (%s), but a majority is needed; missing: %s",
		len(m.reachable), m.voters, strings.Join(m.reachable, ", "), strings.Join(m.missing, ", "))
	if len(m.replaced) > 0 {
		text += fmt.Sprintf(" (the new data directory of %s has no vote yet)", strings.Join(m.replaced, ", "))
	}
	return text
}

// lostMajority reports whether the Raft log has lost its majority, judging by connections and
// heartbeats. A voter that runs with a new disk counts as missing.
func (q quorumChecker) lostMajority() (m quorumLoss, lost bool) {
	if q.raft == nil {
		return m, false
	}
	m, lost = q.countReachable(append([]string{q.o.Name}, q.o.PeerNames()...))
	if lost || len(m.missing) == 0 || !q.raft.Started() {
		return m, lost // if all voters run, they can create a new log together
	}
	m.discount(func(v string) bool { return !q.condition(v).CanVote() })
	return m, m.lacksMajority()
}

// countReachable divides the voters that are not excluded into reachable and missing ones, and
// reports whether the former are no majority.
func (q quorumChecker) countReachable(voters []string) (m quorumLoss, lost bool) {
	away := q.excludedVoters()
	for _, v := range voters {
		switch {
		case slices.Contains(away, v):
		case v == q.o.Name || q.mesh.Connected(v) && !q.suspected(v):
			m.reachable = append(m.reachable, v)
		default:
			m.missing = append(m.missing, v)
		}
	}
	m.voters = len(m.reachable) + len(m.missing)
	return m, m.lacksMajority()
}

// confirmLoss returns the details if the token cannot be read because the quorum is lost. Otherwise
// it returns nil.
func (q quorumChecker) confirmLoss(ctx context.Context) *quorumLoss {
	if _, lost := q.lostMajority(); !lost {
		return nil
	}
	// A suspicion may be wrong, and a voter that has just started will soon be reachable.
	ctx, cancel := context.WithTimeout(ctx, q.o.Timeouts().Status())
	defer cancel()
	if _, err := q.raft.Load(ctx); err == nil {
		return nil
	}
	if m, lost := q.lostMajority(); lost {
		return &m
	}
	return nil
}
