package peers

import (
	"fmt"
	"testing"
	"time"

	"repld/replicate"
)

// R30: each timeout grows with heartbeat.suspect, and none falls below its default.
func TestTimeoutsFollowSuspect(t *testing.T) {
	const defaults = "500ms 2s 1s 600ms 10s 5s 30s 3s 4.5s"
	for suspect, want := range map[time.Duration]string{
		0:                      defaults,
		500 * time.Millisecond: defaults,
		3 * time.Second:        "1.2s 2.4s 3s 750ms 10s 6s 30s 3s 4.5s",
		10 * time.Second:       "4s 8s 10s 2.5s 20s 20s 1m0s 8s 10s",
	} {
		limits := Timeouts{Suspect: suspect}
		var mesh replicate.MeshOptions
		limits.ConfigureMesh(&mesh)
		got := fmt.Sprint(limits.Survey(), limits.Status(), limits.Heartbeat(100*time.Millisecond), limits.RaftElection(defaultRaftElection),
			limits.RaftCall(), limits.Steps().Survey, limits.Steps().HandOver, mesh.HandshakeTimeout, mesh.IdleTimeout)
		if got != want {
			t.Errorf("suspect %v: %s, want %s", suspect, got, want)
		}
		if got := limits.RaftElection(time.Second); got != time.Second {
			t.Errorf("suspect %v: a token.election of 1s became %v", suspect, got)
		}
	}
}

// R30: a promotion and the token log allow for each round trip that sustains the lease.
func TestTimeoutsFollowLease(t *testing.T) {
	for _, lease := range []time.Duration{500 * time.Millisecond, time.Second, maxNetworkLease} {
		limits, roundTrip := Timeouts{Suspect: lease, Lease: lease}, lease*4/5
		for name, c := range map[string]struct{ got, least time.Duration }{
			"survey":   {limits.Survey(), roundTrip},
			"election": {limits.RaftElection(0), roundTrip * 3 / 2},
			"dial":     {limits.HeartbeatDial(100 * time.Millisecond), 5 * roundTrip},
			"token":    {limits.Steps().Token, 3 * roundTrip},
			"forecast": {limits.Forecast(roundTrip), 3 * roundTrip},
		} {
			if c.got < c.least {
				t.Errorf("lease %v: the limit of the %s is %v, want %v", lease, name, c.got, c.least)
			}
		}
	}
}
