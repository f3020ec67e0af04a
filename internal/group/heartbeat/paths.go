package heartbeat

import (
	"cmp"
	"slices"

	"repld/failover"
)

// paths are the links to one peer.
type paths []*link

// Path is one way to a peer.
type Path struct{ Peer, Addr string }

func (a *Agent) paths(peer string) paths { return (*a.links.Load())[peer] }

// relink has a link for each path that there is now, and returns them.
func (a *Agent) relink() (all []*link, changed <-chan struct{}) {
	named, changed := a.o.Peers()
	next := map[string]paths{}
	for _, to := range named {
		l := &link{agent: a, peer: to.Peer, to: to, kick: make(chan struct{}, 1), polls: make(chan *ask, 1)}
		for _, old := range a.paths(to.Peer) {
			if old.to == to {
				l = old
			}
		}
		all, next[to.Peer] = append(all, l), append(next[to.Peer], l)
	}
	a.links.Store(&next)
	return all, changed
}

func (a *Agent) each(yield func(*link) bool) {
	for _, all := range *a.links.Load() {
		for _, l := range all {
			if !yield(l) {
				return
			}
		}
	}
}

// freshest is the link that was answered last.
func (p paths) freshest() *link {
	return slices.MaxFunc(p, func(a, b *link) int { return cmp.Compare(a.heard.Load(), b.heard.Load()) })
}

// refused reports whether nobody listens, wherever the peer has answered. At another address it may never have listened, and be alive.
func (p paths) refused() bool {
	answered := slices.DeleteFunc(slices.Clone(p), func(l *link) bool { return l.heard.Load() == 0 })
	return len(answered) > 0 && !slices.ContainsFunc(answered, func(l *link) bool { return !l.refused.Load() })
}

// Heard tells for each path to a peer when the last answer came, 0 if none did.
func (a *Agent) Heard(peer string) (at []failover.Mono) {
	for _, l := range a.paths(peer) {
		at = append(at, max(failover.Mono(l.heard.Load()), l.seat.vouch()))
	}
	return at
}
