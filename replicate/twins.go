package replicate

import (
	"context"
	"errors"
	"maps"
	"net"
	"slices"
	"time"
)

// twins is what is known of the processes that call themselves one peer, by their runs: a machine that was cloned brings its name and its incarnation along, and its acks would count for the other
// one's disk (R1, R11). Guarded by peerState.mu.
type twins struct {
	refused map[string]time.Time // until when
	links   map[net.Conn]string  // that they have dialed
	atHome  []string             // the last ones that answered at an address of the peer
}

const (
	maxTwins = 64
	// twinLasts is how long a twin is refused after the other one has ended: by then it knows that its log does not count before it has followed an active again.
	twinLasts = 10 * time.Second
)

// judgeRun refuses a process that is not the one whose session lives: which of the two has the records that were acked is not known any more when one of them ends. A process that was started again is
// another run, too, but then the one before it does not answer.
//
// The first one keeps the session, unless only the other one answers at the peer's address, where heartbeats go: an active would have the acks of one process and need the lease of the other. Then both
// are refused, so that both doubt their logs, and the one at the address is let in first. dialed is when this node asked at that address, zero if it was asked: an answer from before
// the session may be the last word of a process that has ended.
func (m *Mesh) judgeRun(info PeerInfo, dialed time.Time) error {
	p := m.peer(info.Node)
	if info.Run == "" || p == nil {
		return nil
	}
	if !dialed.IsZero() {
		p.noteAtHome(info.Run)
	}
	if old := p.current(); old != nil && old.peer.Incarnation == info.Incarnation && old.peer.Run != "" && old.peer.Run != info.Run {
		if old.alive(m.o.HandshakeTimeout * 2 / 3) { // the other side waits for as long as that, and a little longer
			p.noteTwin(info.Run, twinLasts)
			if dialed.After(old.since) && !p.isAtHome(old.peer.Run) {
				p.noteTwin(old.peer.Run, 2*twinLasts)
				old.close(errors.New("another process answers at the node's address"))
			}
		} else {
			old.close(errors.New("the session was dead, and the node has restarted"))
		}
	}
	if !p.isTwin(info.Run) {
		return nil
	}
	return refusal(RefuseTwin, "two processes claim to be node %s with incarnation %s: a data directory was copied; stop the wrong one and empty its directory", info.Node, info.Incarnation)
}

// lookAtHome finds out who answers at the address of a peer that has a twin, once for each session: the links that would tell may be older than the session.
func (m *Mesh) lookAtHome(ctx context.Context, p *peerState) {
	if s := p.current(); s != nil && !s.contested.Swap(true) {
		m.running.Go(func() { m.ReachAt(ctx, p.Name, p.paths()[:1], m.o.HandshakeTimeout) })
	}
}

func (p *peerState) isTwin(run string) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return time.Now().Before(p.twins.refused[run])
}

// noteTwin refuses a run for so long, and ends the links that it has: its heartbeats would be taken for the other one's.
func (p *peerState) noteTwin(run string, lasts time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for c, of := range p.twins.links {
		if of == run {
			go c.Close() // TLS may wait for the other side
		}
	}
	if p.twins.refused == nil {
		p.twins.refused = map[string]time.Time{}
	}
	all := p.twins.refused
	if all[run] = time.Now().Add(lasts); len(all) > maxTwins {
		delete(all, slices.MinFunc(slices.Collect(maps.Keys(all)), func(a, b string) int { return all[a].Compare(all[b]) }))
	}
}

// noteLink remembers whose a link is, until forget is called.
func (p *peerState) noteLink(run string, c net.Conn) (forget func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.twins.links == nil {
		p.twins.links = map[net.Conn]string{}
	}
	p.twins.links[c] = run
	return func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		delete(p.twins.links, c)
	}
}

func (p *peerState) isAtHome(run string) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.Contains(p.twins.atHome, run)
}

func (p *peerState) noteAtHome(run string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if runs := p.twins.atHome; !slices.Contains(runs, run) {
		p.twins.atHome = append(runs[max(0, len(runs)-maxTwins+1):], run)
	}
}
