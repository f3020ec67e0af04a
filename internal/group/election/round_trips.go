package election

import (
	"slices"
	"sync"
	"time"

	"repld/failover"
)

// roundTripSamples is the number of answers over which a round trip is measured.
const roundTripSamples = 5

// roundTrips holds how long the last answers of a peer took, oldest first.
type roundTrips struct {
	mu   sync.Mutex
	took []time.Duration
}

func (r *roundTrips) record(took time.Duration) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.took) == roundTripSamples {
		r.took = slices.Delete(r.took, 0, 1)
	}
	r.took = append(r.took, took)
}

// measure returns the last and the shortest of them, or zeros if there is none.
func (r *roundTrips) measure() (last, shortest time.Duration) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.took) == 0 {
		return 0, 0
	}
	return r.took[len(r.took)-1], slices.Min(r.took)
}

// UsualRoundTrip returns the shortest time that a peer's last few answers took, so that a pause of
// either process does not count. Unlike TCP's own estimate, it includes the way beyond a proxy. It
// is 0 if the peer is suspected or has never answered.
func (v *Voter) UsualRoundTrip(peer string) time.Duration {
	if v.Suspected(peer) {
		return 0
	}
	_, shortest := v.peerStates.of(peer).roundTrips.measure()
	return shortest
}

// LateVoters returns the peers whose usual round trip is too long for this node's lease, or longer
// than electionLimit.
func (v *Voter) LateVoters(electionLimit time.Duration) map[string]failover.Mono {
	late := map[string]failover.Mono{}
	for _, peer := range v.peers() {
		if took := v.UsualRoundTrip(peer); took > min(electionLimit, maxRoundTrip(v.o.Lease)) {
			late[peer] = failover.Mono(took)
		}
	}
	return late
}
