package replicate

import (
	"context"
	"errors"
	"maps"
	"net"
	"slices"
	"time"
)

// cloneDetector uses run IDs to detect two processes that claim the same peer name and incarnation,
// as after a VM is cloned. Otherwise one clone's acks would count for the other's disk (R1, R11).
// peerState.mu guards it.
type cloneDetector struct {
	refused   map[string]time.Time // when each banned run's ban expires
	links     map[net.Conn]string  // run ID of each inbound link
	atAddress []string             // most recent runs that answered at one of the peer's addresses
}

const (
	maxClones = 64
	// cloneBanDuration is how long a clone is still refused after the other process has exited. By
	// then the clone knows that its log does not count until it has followed an active again.
	cloneBanDuration = 10 * time.Second
)

// checkProcessID refuses a process if another run of the same peer has a live session. Otherwise,
// once one of the two exited, it would be unknown which has the acknowledged records. A restarted
// process also has a new run ID, but then the old session does not respond.
//
// The first process keeps the session, unless only the second answers at the peer's address, where
// heartbeats are sent. An active would then get acks from one process and need the lease of the
// other. In that case both are refused, so that both distrust their logs, and the one at the
// address is readmitted first.
//
// dialed is when this node dialed the address, or zero for an inbound connection. A response to a
// dial from before the session started may come from a process that has since exited.
func (m *Mesh) checkProcessID(info PeerInfo, dialed time.Time) error {
	p := m.peer(info.Node)
	if info.Run == "" || p == nil {
		return nil
	}
	if !dialed.IsZero() {
		p.markSeenAtAddress(info.Run)
	}
	if old := p.currentSession(); old != nil && old.peer.Incarnation == info.Incarnation && old.peer.Run != "" && old.peer.Run != info.Run {
		if old.alive(m.o.HandshakeTimeout * 2 / 3) {
			// A little less than the peer's handshake timeout.
			p.banClone(info.Run, cloneBanDuration)
			if dialed.After(old.since) && !p.seenAtAddress(old.peer.Run) {
				p.banClone(old.peer.Run, 2*cloneBanDuration)
				old.close(errors.New("another process answers at the node's address"))
			}
		} else {
			old.close(errors.New("the session was dead, and the node has restarted"))
		}
	}
	if !p.isClone(info.Run) {
		return nil
	}
	return handshakeErrorf(RefuseTwin, "two processes claim to be node %s with incarnation %s: a data directory was copied; stop the wrong one and empty its directory", info.Node, info.Incarnation)
}

// probePeerAddress checks, once per session, which process answers at the address of a cloned peer.
// Existing links cannot show that, because they may be older than the session.
func (m *Mesh) probePeerAddress(ctx context.Context, p *peerState) {
	if s := p.currentSession(); s != nil && !s.cloneProbed.Swap(true) {
		m.running.Go(func() { m.ReachAt(ctx, p.Name, p.paths()[:1], m.o.HandshakeTimeout) })
	}
}

func (p *peerState) isClone(run string) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return time.Now().Before(p.clones.refused[run])
}

// banClone refuses a run for the given duration. It also closes that run's links, because its
// heartbeats would be attributed to the other process.
func (p *peerState) banClone(run string, lasts time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for c, of := range p.clones.links {
		if of == run {
			go func() { _ = c.Close() }() // TLS may wait for the other side
		}
	}
	if p.clones.refused == nil {
		p.clones.refused = map[string]time.Time{}
	}
	all := p.clones.refused
	if all[run] = time.Now().Add(lasts); len(all) > maxClones {
		delete(all, slices.MinFunc(slices.Collect(maps.Keys(all)), func(a, b string) int { return all[a].Compare(all[b]) }))
	}
}

// trackLink records which run a link belongs to, until forget is called.
func (p *peerState) trackLink(run string, c net.Conn) (forget func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.clones.links == nil {
		p.clones.links = map[net.Conn]string{}
	}
	p.clones.links[c] = run
	return func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		delete(p.clones.links, c)
	}
}

func (p *peerState) seenAtAddress(run string) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.Contains(p.clones.atAddress, run)
}

func (p *peerState) markSeenAtAddress(run string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if runs := p.clones.atAddress; !slices.Contains(runs, run) {
		p.clones.atAddress = append(runs[max(0, len(runs)-maxClones+1):], run)
	}
}
