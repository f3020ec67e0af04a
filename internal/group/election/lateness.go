package election

import (
	"cmp"
	"time"

	"repld/failover"
	"repld/internal/group/heartbeat"
)

// maxRoundTrip is [failover.MaxRoundTrip] for a duration.
func maxRoundTrip(lease time.Duration) time.Duration {
	return time.Duration(failover.MaxRoundTrip(failover.Mono(lease)))
}

// recordAnswer notes a peer's answer to the heartbeat that was sent at sent.
func (v *Voter) recordAnswer(peer string, a heartbeat.Ack, sent failover.Mono) {
	p, now := v.peerStates.of(peer), v.o.Clock()
	p.answered.Store(int64(sent))
	p.roundTrips.record(time.Duration(now - sent))
	lease := min(v.o.Lease, cmp.Or(a.For, v.o.Lease))
	if time.Duration(now-sent) <= maxRoundTrip(lease) {
		p.inTime.Store(int64(now))
	}
}

// Late reports whether no answer of a peer has been in time for this node's lease for as long as a
// silent peer takes to be suspected. A quiesced group lets its lease expire on purpose.
func (v *Voter) Late(peer string) bool {
	since := v.o.Clock() - failover.Mono(v.peerStates.of(peer).inTime.Load())
	return since >= v.o.Detector.Suspect && !v.o.Quiescence.Quiesced()
}

// RoundTrip returns how long the last answer of a peer took, and how long it may take.
func (v *Voter) RoundTrip(peer string) (took, limit time.Duration) {
	took, _ = v.peerStates.of(peer).roundTrips.measure()
	return took, maxRoundTrip(v.o.Lease)
}
