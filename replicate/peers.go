package replicate

import (
	"errors"
	"reflect"
	"slices"
)

// peerList is an immutable list of peers.
type peerList struct {
	all        []*peerState
	configured []Peer
	changed    chan struct{} // closed when it is replaced
}

func (m *Mesh) peer(name string) *peerState {
	for _, p := range m.peers.Load().all {
		if p.Name == name {
			return p
		}
	}
	return nil
}

// Named returns the configured peers, and a channel that is closed when the list changes. The
// caller must not modify the list.
func (m *Mesh) Named() ([]Peer, <-chan struct{}) {
	l := m.peers.Load()
	return l.configured, l.changed
}

// peersToDial is like Named, but returns only the peers that this node dials.
func (m *Mesh) peersToDial() ([]*peerState, <-chan struct{}) {
	l := m.peers.Load()
	return slices.DeleteFunc(slices.Clone(l.all), func(p *peerState) bool { return p.Name < m.o.Node }), l.changed
}

// SetPeers replaces the peer list. Sessions with remaining peers continue, even if their addresses
// have changed.
func (m *Mesh) SetPeers(peers []Peer) {
	m.sessionMu.Lock()
	defer m.sessionMu.Unlock()
	was, next := m.peers.Load(), &peerList{configured: peers, changed: make(chan struct{})}
	if reflect.DeepEqual(was.configured, peers) {
		return
	}
	for _, at := range peers {
		p := m.peer(at.Name)
		if p == nil {
			p = &peerState{Name: at.Name}
		}
		p.mu.Lock()
		p.config.Store(&at)
		p.path %= len(at.Paths())
		p.mu.Unlock()
		next.all = append(next.all, p)
	}
	m.peers.Store(next)
	close(was.changed)
	for _, p := range was.all {
		if s := p.currentSession(); s != nil && !slices.Contains(next.all, p) {
			s.close(errors.New("the node was removed from the peer list"))
		}
	}
}

// Names is like Named, but returns only the names.
func (m *Mesh) Names() (names []string, changed <-chan struct{}) {
	all, changed := m.Named()
	for _, p := range all {
		names = append(names, p.Name)
	}
	return names, changed
}
