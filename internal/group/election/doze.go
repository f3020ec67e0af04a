package election

import (
	"context"
	"time"

	"repld/failover"
	"repld/internal/group/heartbeat"
)

// dozer decides when a voter's group dozes. The voter's goroutine owns it.
type dozer struct {
	*Voter
	detector *failover.Detector
	behind   bool          // the detector has not been told of all the time of a doze
	quiet    failover.Mono // since when nobody has rung
	looked   failover.Mono // when the node was last looked at
	was      condition     // then
}

// condition is what a node says of itself that decides who could take over, and that may change without anybody ringing.
type condition struct {
	voter, held, full bool
	unfit, sick       string
	members           *failover.Members
	service           *failover.Service
}

// look reports whether the node is calm, and as it was.
func (z *dozer) look() bool {
	s, was := z.o.Node.Self(), z.was
	z.was = condition{s.Voter, s.Held, s.Full, s.Unfit, s.Sick, s.Members, s.Service}
	return z.was == was && s.Members.Settled() && z.o.Candidate.Calm()
}

// dozingTick is how often the detector of a dozing group looks at its own node.
func (v *Voter) dozingTick() time.Duration { return heartbeat.DozingBeat * v.o.Interval }

// catchUp tells the detector how much time has passed in a doze. It comes before all else that the detector is told or asked.
func (z *dozer) catchUp(step func(failover.Observation)) {
	if !z.behind {
		return
	}
	z.behind = z.o.Bell.Dozing()
	z.o.Candidate.Traffic() // discarded: it may be seconds old, and would count as heard now
	step(failover.Dozed{Now: z.o.Clock(), Vouched: z.agent.Vouched})
}

// settle has the group doze once it has been calm for long enough, here and at all peers, and wakes it when that is over.
func (z *dozer) settle() {
	bell := z.o.Bell
	if bell == nil {
		return
	}
	now := z.o.Clock()
	due := !bell.Willing() && time.Duration(now-z.quiet) >= z.o.DozeAfter
	calm := z.detector.Calm()
	if calm && (due || time.Duration(now-z.looked) >= z.dozingTick()*3/4) {
		z.looked, calm = now, z.look()
	}
	if !calm {
		bell.Ring()
	}
	if bell.Rung() {
		z.quiet = now
	} else if due {
		bell.Will()
	}
	if on := bell.Willing() && z.detector.OthersWilling(); on != bell.Dozing() {
		z.behind = true
		bell.Doze(on)
	}
}

// Vouched is when a peer's process was last known to answer while this group dozed.
func (v *Voter) Vouched(peer string) time.Time {
	return time.Now().Add(time.Duration(v.agent.Vouched(peer) - v.o.Clock()))
}

// Excused reports whether a lease that does not live is no sign of trouble: the group dozes, or just woke, and the processes of a majority answered less than a lease ago. Nothing is answered by that (R14).
func (v *Voter) Excused() bool {
	if v.o.Bell == nil {
		return false
	}
	since := max(0, v.o.Clock()-failover.Mono(v.o.Lease)+LeaseMargin(v.o.Lease))
	peers, heard := v.peers(), 0
	for _, peer := range peers {
		if v.agent.Vouched(peer) > since {
			heard++
		}
	}
	return heard > 0 && 2*(heard+1) > len(peers)+1
}

// Renew reports whether a lease lives. One that is excused gets a beat out of turn first; if that is not answered the group wakes, and Renew waits until the excuse is over.
func (v *Voter) Renew(l *Lease) bool {
	if live := l.Live(); live || !v.Excused() {
		return live
	}
	v.agent.Kick()
	if l.Wait(context.Background(), 2*v.o.Interval, v.Excused) {
		return true
	}
	v.o.Bell.Ring()
	return l.Wait(context.Background(), v.o.Lease, v.Excused)
}

// LeaseMargin is what the active gives away of the lease for clocks that run at different speeds: a tenth.
func LeaseMargin(lease time.Duration) failover.Mono { return failover.Mono(lease / 10) }
