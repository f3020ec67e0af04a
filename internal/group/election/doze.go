package election

import (
	"context"
	"time"

	"repld/failover"
	"repld/internal/group/heartbeat"
)

// quiescer decides when a voter's group quiesces. It is owned by the voter's goroutine.
type dozer struct {
	*Voter
	detector *failover.Detector
	behind   bool          // some quiesced time has not been reported to the detector
	quiet    failover.Mono // time of the last wake-up
	looked   failover.Mono // when checkStable last ran
	was      condition     // state at that time
}

// selfState holds the parts of a node's state that affect which node can take over and that can
// change without waking the group.
type condition struct {
	voter, held, full bool
	unfit, sick       string
	members           *failover.Members
	service           *failover.Service
}

// checkStable reports whether the node may quiesce and is unchanged since the last check.
func (z *dozer) look() bool {
	s, was := z.o.Node.Self(), z.was
	z.was = condition{s.Voter, s.Held, s.Full, s.Unfit, s.Sick, s.Members, s.Service}
	return z.was == was && s.Members.Settled() && z.o.Candidate.Calm()
}

// quiescedTick returns the detector's tick interval while the group is quiesced.
func (v *Voter) dozingTick() time.Duration { return heartbeat.DozingBeat * v.o.Interval }

// catchUp reports the time spent quiesced to the detector. It must precede every other call to the
// detector.
func (z *dozer) catchUp(step func(failover.Observation)) {
	if !z.behind {
		return
	}
	z.behind = z.o.Bell.Dozing()
	z.o.Candidate.Traffic() // discard it: traffic that is seconds old would count as new
	step(failover.Dozed{Now: z.o.Clock(), Vouched: z.agent.Vouched})
}

// update quiesces the group once this node and all peers have been idle for long enough, and wakes
// it when that is no longer so.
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

// LastAlive returns when a peer's process last responded while this group was quiesced.
func (v *Voter) Vouched(peer string) time.Time {
	return time.Now().Add(time.Duration(v.agent.Vouched(peer) - v.o.Clock()))
}

// LapseExpected reports whether an expired lease is harmless: the group is quiesced or has just
// woken, and the processes of a majority responded within one lease duration. It must not be used
// to serve clients (R14).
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

// Renew reports whether the lease is valid. If it has lapsed only because of quiescing, Renew first
// sends an extra heartbeat. If that gets no response, Renew wakes the group and waits for as long
// as the lapse is still expected.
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

// LeaseMargin returns the part of the lease, one tenth, that the active leaves unused to allow for
// clock drift.
func LeaseMargin(lease time.Duration) failover.Mono { return failover.Mono(lease / 10) }
