package heartbeat

import (
	"cmp"
	"slices"

	"repld/failover"
)

// peerLinks are the links to one peer.
type peerLinks []*link

// Path is one network path to a peer.
type Path struct{ Peer, Addr string }

func (a *Agent) linksTo(peer string) peerLinks { return (*a.links.Load())[peer] }

// reconcileLinks ensures that there is one link for each current path, and returns the links.
func (a *Agent) reconcileLinks() (all []*link, changed <-chan struct{}) {
	named, changed := a.o.Peers()
	next := map[string]peerLinks{}
	for _, to := range named {
		l := &link{
			agent: a, peer: to.Peer, to: to,
			kick: make(chan struct{}, 1), polls: make(chan *pollRequest, 1), ask: make(chan struct{}, 1),
		}
		for _, old := range a.linksTo(to.Peer) {
			if old.to == to {
				l = old
			}
		}
		all, next[to.Peer] = append(all, l), append(next[to.Peer], l)
	}
	a.links.Store(&next)
	a.allLinks.Store(new(slices.Clone(all)))
	return all, changed
}

// freshest returns the link with the most recent response.
func (p peerLinks) freshest() *link {
	return slices.MaxFunc(p, func(a, b *link) int { return cmp.Compare(a.lastResponse.Load(), b.lastResponse.Load()) })
}

// allRefused reports whether connections are refused on every path on which the peer has ever
// responded. Other paths prove nothing, because a live peer may never have listened there.
func (p peerLinks) allRefused() bool {
	answered := slices.DeleteFunc(slices.Clone(p), func(l *link) bool { return l.lastResponse.Load() == 0 })
	return len(answered) > 0 && !slices.ContainsFunc(answered, func(l *link) bool { return !l.refused.Load() })
}

// LastResponses returns the time of the last response on each path to a peer, or 0 for a path
// without one.
func (a *Agent) LastResponses(peer string) (at []failover.Mono) {
	for _, l := range a.linksTo(peer) {
		at = append(at, max(failover.Mono(l.lastResponse.Load()), l.slot.lastAlive()))
	}
	return at
}
