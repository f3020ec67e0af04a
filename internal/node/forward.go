package node

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"time"

	"github.com/hashicorp/yamux"

	"repld/internal/group"
	"repld/internal/group/peers"
	"repld/internal/redis/link"
	"repld/internal/redis/server"
	"repld/replicate"
)

// The first versions of the protocol between nodes with link.Epochs and link.Outcomes.
const (
	epochsSince   = 3
	outcomesSince = 4
)

// maxOldLinks limits the links to an active before link.Outcomes. It takes 256 streams from a peer,
// and replication and elections need some of them.
const maxOldLinks = 240

// linkVersion is the version of links with a peer that speaks this version of the protocol.
func linkVersion(protocol int) link.Version {
	switch {
	case protocol >= outcomesSince:
		return link.Outcomes
	case protocol >= epochsSince:
		return link.Epochs
	}
	return link.Plain
}

// forwarder reaches the active for sessions of this node while it is a standby.
type forwarder struct {
	*group.Group
	node, name string // of this node, and of the group
	links      forwardLinks
}

var _ link.Forwarder = (*forwarder)(nil)

// forwardLinks are the open links.
type forwardLinks struct {
	sync.Mutex
	open map[*forwardLink]bool
}

// forwardLink is one of them.
type forwardLink struct {
	net.Conn
	to  string // node
	all *forwardLinks
}

// Write implements net.Conn. A stream that was closed or reset says so before it takes the next piece of b, so the active never has all of b. After any other error,
// the end of the session too, the last piece may be on its way.
func (l *forwardLink) Write(b []byte) (int, error) {
	n, err := l.Conn.Write(b)
	if errors.Is(err, yamux.ErrStreamClosed) || errors.Is(err, yamux.ErrConnectionReset) {
		err = server.ErrNotSent
	}
	return n, err
}

// Close implements net.Conn.
func (l *forwardLink) Close() error {
	l.all.Lock()
	delete(l.all.open, l)
	l.all.Unlock()
	return l.Conn.Close()
}

func (f *forwardLinks) count() int {
	f.Lock()
	defer f.Unlock()
	return len(f.open)
}

// closeBut closes all links that do not lead to active, and tells how many it left because keep said so.
func (f *forwardLinks) closeBut(active string, keep func(node string) bool) (left int) {
	f.Lock()
	var old []*forwardLink
	for l := range f.open {
		switch {
		case l.to == active:
		case keep(l.to):
			left++
		default:
			old = append(old, l)
		}
	}
	f.Unlock()
	for _, l := range old {
		_ = l.SetDeadline(time.Unix(1, 0)) // closing a stream wakes nobody who reads from it
		_ = l.Close()
	}
	return left
}

// Active implements link.Forwarder.
func (f *forwarder) Active() bool { return f.Group.Active() }

// Open implements link.Forwarder.
func (f *forwarder) Open(ctx context.Context) (net.Conn, link.Version, error) {
	m, ok := f.Roster.Active()
	switch {
	case !ok:
		return nil, 0, fmt.Errorf("no active is known: epoch %d is held by %q", f.Fence.Epoch(), f.Holder())
	case m.Node == f.node || m.Epoch < f.Fence.Epoch():
		return nil, 0, fmt.Errorf("the active is changing: epoch %d is held by %q", f.Fence.Epoch(), f.Holder())
	}
	if !f.Peers.Mesh.Speaks(m.Node, outcomesSince) && f.links.count() >= maxOldLinks {
		return nil, 0, fmt.Errorf("all %d links to %s are in use", maxOldLinks, m.Node)
	}
	c, err := f.Peers.Mesh.Open(ctx, m.Node, peers.StreamForward, f.name)
	if err != nil {
		return nil, 0, err
	}
	l := &forwardLink{Conn: c, to: m.Node, all: &f.links}
	f.links.Lock()
	if f.links.open == nil {
		f.links.open = map[*forwardLink]bool{}
	}
	f.links.open[l] = true
	f.links.Unlock()
	if now, ok := f.Roster.Active(); ok && now.Node != m.Node { // run may have looked before this link was among them
		_ = l.Close()
		return nil, 0, fmt.Errorf("the active is changing: epoch %d is held by %q", now.Epoch, now.Node)
	}
	return l, linkVersion(c.(*replicate.Stream).Peer().Version), nil
}

// Former implements link.Forwarder.
func (f *forwarder) Former(l net.Conn) bool {
	m, ok := f.Roster.Active()
	return ok && m.Node != l.(*forwardLink).to
}

// Changed implements link.Forwarder.
func (f *forwarder) Changed() <-chan struct{} { return f.Roster.Changed() }

// lastWords is how long a former active that is not suspected to be gone may take to say what became of commands that it was sent: in a switchover it refuses those
// that wait, so that they are executed by the next one, and nobody sees an error.
const lastWords = 500 * time.Millisecond

// run closes the links to a former active once another node accepts writes, until ctx ends: a host that is silent would never answer what is in flight to it, and
// nobody would ask the new active (R12). Writes on such a link are answered -UNKNOWN (R13).
func (f *forwarder) run(ctx context.Context) error {
	late := time.NewTimer(lastWords)
	defer late.Stop()
	alarms := time.NewTicker(5 * time.Second)
	defer alarms.Stop()
	patience := "" // node that accepted writes when the wait for last words began
	for {
		changed := f.Roster.Changed()
		m, ok := f.Roster.Active()
		if ok && f.links.closeBut(m.Node, func(n string) bool { return !f.Voter.Suspected(n) }) > 0 && patience != m.Node {
			patience = m.Node
			late.Reset(lastWords)
		}
		select {
		case <-changed:
		case <-alarms.C:
			f.clearOldStandbys()
		case <-late.C:
			if m, ok := f.Roster.Active(); ok && m.Node == patience {
				f.links.closeBut(m.Node, func(string) bool { return false })
			}
			patience = ""
		case <-ctx.Done():
			return nil
		}
	}
}

// serveForwarded executes what clients of a standby send.
func (n *Node) serveForwarded(peer replicate.PeerInfo, name string, s net.Conn) {
	if name != n.o.Group {
		n.logger.Warn("forwarded commands for another group refused", "peer", peer.Node, "asked", name)
		return
	}
	s.(*replicate.Stream).Exempt() // the standby's client.max_clients limits them
	if peer.Version < outcomesSince {
		n.warnOfOldStandby(peer.Node)
	}
	if err := n.server.ServeForwarded(s, peer.Node, linkVersion(peer.Version)); err != nil {
		n.logger.Debug("forwarding link from a standby closed", "peer", peer.Node, "error", err)
	}
}
