package failover

import "testing"

func TestPollTimeoutFollowsSuspect(t *testing.T) {
	for _, c := range []struct{ interval, suspect, want Mono }{{100, 500, 200}, {100, 300, 200}, {100, 3000, 1200}, {1000, 3000, 2000}} {
		if got := (DetectorOptions{Interval: c.interval, Suspect: c.suspect}).pollTimeout(); got != c.want {
			t.Errorf("%+v: %d", c, got)
		}
	}
}
