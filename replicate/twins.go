package replicate

import (
	"errors"
	"time"
)

// twins are the runs of processes that called themselves this peer while another one was alive, and when they did last: a machine that was cloned brings its name and its incarnation along, and its acks
// would count for the other one's disk (R1, R11). Guarded by peerState.mu.
type twins map[string]time.Time

const (
	maxTwins = 64
	// twinLasts is how long a twin is refused after the other one has ended: by then it knows that its log does not count before it has followed an active again.
	twinLasts = 10 * time.Second
)

// judgeRun refuses a process that is not the one whose session lives: which of the two has the records that were acked is not known any more when one of them ends. A process that was started again is
// another run, too, but then the one before it does not answer.
func (m *Mesh) judgeRun(info PeerInfo) error {
	p := m.peer(info.Node)
	if info.Run == "" || p == nil {
		return nil
	}
	twin := p.isTwin(info.Run)
	if old := p.current(); old != nil && old.peer.Incarnation == info.Incarnation && old.peer.Run != "" && old.peer.Run != info.Run {
		if old.alive(m.o.HandshakeTimeout * 2 / 3) { // the other side waits for as long as that, and a little longer
			p.noteTwin(info.Run)
			twin = true
		} else {
			old.close(errors.New("dead, and the node was started again"))
		}
	}
	if !twin {
		return nil
	}
	return refusal(RefuseTwin, "two processes are node %s with incarnation %s: a data directory was copied, and the other one was here first; stop the wrong one and empty its directory", info.Node, info.Incarnation)
}

func (p *peerState) isTwin(run string) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	at, known := p.twins[run]
	return known && time.Since(at) < twinLasts
}

func (p *peerState) noteTwin(run string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.twins == nil || len(p.twins) >= maxTwins {
		p.twins = twins{}
	}
	p.twins[run] = time.Now()
}
