package peers

import (
	"time"

	"repld/failover"
	"repld/replicate"
)

const (
	// SurveyTimeout is the least value of [Timeouts.Survey].
	SurveyTimeout = 500 * time.Millisecond
	// StatusTimeout is the least value of [Timeouts.Status].
	StatusTimeout = 2 * time.Second

	defaultRaftElection = 600 * time.Millisecond
	defaultRaftTimeout  = 10 * time.Second
)

// Timeouts derives the limits of dials and elections from heartbeat.suspect and failover.lease, so
// that those settings adapt a cluster to a slow network (R30). They allow for round trips of up to
// a fifth of Suspect, and for every one that sustains the lease. None falls below its default,
// which the zero value returns.
type Timeouts struct{ Suspect, Lease time.Duration }

// maxNetworkLease sustains round trips of 2 s. A longer lease is meant for pauses of a host, and
// would only delay the elections of the token log.
const maxNetworkLease = 2500 * time.Millisecond

// lease returns a time within which every answer arrives that can sustain the lease.
func (t Timeouts) lease() time.Duration { return min(t.Lease, maxNetworkLease) }

func (t Timeouts) roundTrips(n time.Duration) time.Duration { return t.Suspect / 5 * n }

// Survey returns how long each round of a promotion waits for an unresponsive node.
func (t Timeouts) Survey() time.Duration { return max(SurveyTimeout, t.roundTrips(2), t.lease()) }

// Forecast returns how long a forecast waits for its survey and the token, given the round trip to
// the farthest voter. If that voter leads the token log, a read takes up to three round trips.
func (t Timeouts) Forecast(roundTrip time.Duration) time.Duration {
	return t.Survey() + 100*time.Millisecond + 2*min(roundTrip, t.Survey())
}

// Status returns how long an operator's query waits for another node, which may run a survey.
func (t Timeouts) Status() time.Duration { return max(StatusTimeout, t.roundTrips(4), 2*t.lease()) }

// Heartbeat returns the limit of the response to a heartbeat.
func (t Timeouts) Heartbeat(interval time.Duration) time.Duration {
	return max(10*interval, t.roundTrips(5), 2*t.lease())
}

// HeartbeatDial returns the limit of a dial for heartbeats. The handshakes of TCP, TLS and the
// nodes take four round trips.
func (t Timeouts) HeartbeatDial(interval time.Duration) time.Duration {
	return max(t.Heartbeat(interval), 4*t.lease())
}

// RaftElection returns the election timeout of the token store. A configured value other than the
// default is kept. The margin over a round trip is small, because a split vote costs this long.
func (t Timeouts) RaftElection(configured time.Duration) time.Duration {
	if configured != 0 && configured != defaultRaftElection {
		return configured
	}
	return max(defaultRaftElection, t.Suspect/4, t.lease()*6/5)
}

// RaftCall returns the limit of an operation of the token store.
func (t Timeouts) RaftCall() time.Duration { return max(defaultRaftTimeout, t.roundTrips(10)) }

// Steps returns the limits of the steps of a promotion.
func (t Timeouts) Steps() (s failover.StepTimeouts) {
	s.EnsureDefaults()
	for _, limit := range []*time.Duration{&s.Survey, &s.Token, &s.Fence, &s.FastForward, &s.EpochStart, &s.Drain} {
		*limit = max(*limit, t.roundTrips(10), 4*t.lease())
	}
	s.HandOver = max(s.HandOver, t.roundTrips(30))
	return s
}

// ConfigureMesh sets the limits of handshakes and sessions.
func (t Timeouts) ConfigureMesh(o *replicate.MeshOptions) {
	var usual replicate.MeshOptions
	usual.EnsureDefaults()
	o.HandshakeTimeout = max(usual.HandshakeTimeout, t.roundTrips(4), 4*t.lease())
	o.IdleTimeout = max(usual.IdleTimeout, t.Suspect)
	o.WriteTimeout = max(usual.WriteTimeout, t.Suspect)
}
