package heartbeat

import (
	"cmp"
	"slices"

	"repld/failover"
)

// paths are the links to one peer.
type paths []*link

func (a *Agent) each(yield func(*link) bool) {
	for _, all := range a.links {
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

// refused reports whether nobody listens, on any of them.
func (p paths) refused() bool {
	return !slices.ContainsFunc(p, func(l *link) bool { return !l.refused.Load() })
}

// Heard tells for each path to a peer when the last answer came, 0 if none did.
func (a *Agent) Heard(peer string) (at []failover.Mono) {
	for _, l := range a.links[peer] {
		at = append(at, failover.Mono(l.heard.Load()))
	}
	return at
}
