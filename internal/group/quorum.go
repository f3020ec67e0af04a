package group

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"repld/failover/raftstore"
	"repld/internal/group/peers"
	"repld/replicate"
)

// quorum knows whether the token log has a majority of its voters.
type quorum struct {
	o         *Options
	raft      *raftstore.Store // nil when the token is elsewhere: then nobody is ever missing
	mesh      *replicate.Mesh
	suspected func(node string) bool
}

// away are the voters that a person gave up and that are not back yet.
func (q quorum) away() []string {
	if q.raft == nil {
		return nil
	}
	return q.raft.Away()
}

// minority is the token log without a majority.
type minority struct {
	voters  int
	here    []string // that answer, this node among them
	missing []string
}

func (m minority) String() string {
	return fmt.Sprintf("quorum lost: %d of %d voters are reachable (%s), but a majority is needed; missing: %s", len(m.here), m.voters, strings.Join(m.here, ", "), strings.Join(m.missing, ", "))
}

// lostMajority looks whether the token log has lost its majority, by what is heard of the voters.
func (q quorum) lostMajority() (m minority, lost bool) {
	if q.raft == nil {
		return m, false
	}
	away := q.away()
	for _, v := range append([]string{q.o.Name}, q.o.PeerNames()...) {
		switch {
		case slices.Contains(away, v):
		case v == q.o.Name || peers.Connected(q.mesh, v) && !q.suspected(v):
			m.here = append(m.here, v)
		default:
			m.missing = append(m.missing, v)
		}
	}
	m.voters = len(m.here) + len(m.missing)
	return m, len(m.here) <= m.voters/2
}

// tokenWithin is how long a token log that seems to have lost its majority is asked all the same: what is heard of a voter may be wrong, and one that was just started is heard soon.
const tokenWithin = 2 * time.Second

// noMajority returns the minority that is left if the token does not answer for that reason, nil otherwise.
func (q quorum) noMajority(ctx context.Context) *minority {
	if _, lost := q.lostMajority(); !lost {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, tokenWithin)
	defer cancel()
	if _, err := q.raft.Load(ctx); err == nil {
		return nil
	}
	if m, lost := q.lostMajority(); lost {
		return &m
	}
	return nil
}
