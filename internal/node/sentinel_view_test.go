package node

import (
	"maps"
	"slices"
	"testing"
	"time"

	"repld/internal/group"
	"repld/internal/group/peers"
	"repld/test/support/bubble"
)

// fakePeerRoles is the view of node a, a standby of b in epoch 2.
type fakePeerRoles []peers.TimedProfile

func (r fakePeerRoles) LocalProfile() peers.Profile {
	return peers.Profile{Node: "a", Epoch: 2, Holder: "b"}
}
func (r fakePeerRoles) All() []peers.TimedProfile    { return r }
func (r fakePeerRoles) MaxProfileAge() time.Duration { return time.Second / 2 }
func (r fakePeerRoles) Changed() <-chan struct{}     { return nil }

// newSentinelView returns the view of a standby of b in epoch 2, given its peers' reports and their
// ages.
func newSentinelView(others map[string]peers.Profile, ago map[string]time.Duration) (sv sentinelView) {
	var r fakePeerRoles
	for _, n := range slices.Sorted(maps.Keys(others)) {
		p := others[n]
		p.Node = n
		r = append(r, peers.TimedProfile{Profile: p, RequestedAt: time.Now().Add(-ago[n])})
	}
	return sentinelView{r, &Options{Options: group.Options{Name: "a", Own: group.Peer{Name: "a"}, Peers: []group.Peer{{Name: "b"}, {Name: "c"}}}}}
}

// A node names an active to Sentinel clients only if it has recent reports from a majority, and
// uses the highest epoch among them.
// Faults: W1, W3 (which active a node reports when its peer state is missing or stale)
func TestSentinelAnswersWithAMajority(t *testing.T) { bubble.Test(t, testSentinelAnswersWithAMajority) }
func testSentinelAnswersWithAMajority(t *testing.T) {
	active := peers.Profile{Epoch: 2, Holder: "b", Open: true, Client: "10.0.0.2:6379"}
	lapsed := active
	lapsed.Lapsed = true
	const old = time.Hour
	for name, c := range map[string]struct {
		peers map[string]peers.Profile
		ago   map[string]time.Duration
		live  bool
		open  bool
	}{
		"all":                    {map[string]peers.Profile{"b": active, "c": {Epoch: 2, Holder: "b"}}, nil, true, true},
		"one of two":             {map[string]peers.Profile{"b": active, "c": {Epoch: 2, Holder: "b"}}, map[string]time.Duration{"c": old}, true, true},
		"the active long ago":    {map[string]peers.Profile{"b": active, "c": {Epoch: 2, Holder: "b"}}, map[string]time.Duration{"b": old}, true, false},
		"nobody":                 {nil, nil, false, false},
		"only old words":         {map[string]peers.Profile{"b": active, "c": active}, map[string]time.Duration{"b": old, "c": old}, false, false},
		"its lease is over":      {map[string]peers.Profile{"b": lapsed, "c": {Epoch: 2, Holder: "b"}}, nil, true, false},
		"a newer epoch is known": {map[string]peers.Profile{"b": active, "c": {Epoch: 3, Holder: "c"}}, nil, true, false},
	} {
		p := newSentinelView(c.peers, c.ago).Topology()
		if p.HasQuorum != c.live || p.Writable != c.open {
			t.Errorf("%s: live %t, an active is named: %t; %+v", name, p.HasQuorum, p.Writable, p)
		}
	}
}
