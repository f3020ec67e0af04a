package failover

import "testing"

// R36: a longer heartbeat.suspect admits no vote that is too late for the lease.
func TestPollTimeoutFollowsLease(t *testing.T) {
	for _, c := range []struct{ lease, suspect, want Mono }{
		{500, 500, 400}, {500, 3000, 400}, {2000, 2000, 1600}, {0, 500, 200},
	} {
		o := DetectorOptions{Interval: 100, Lease: c.lease, Suspect: c.suspect}
		if got := o.pollTimeout(); got != c.want {
			t.Errorf("%+v: %d", c, got)
		}
	}
}
