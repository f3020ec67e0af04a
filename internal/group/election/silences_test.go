package election

import (
	"testing"
	"testing/synctest"
	"time"

	"repld/failover"
)

// R34: s is a silence, k a kill, and a dot five seconds.
func TestRepeatedSilencesMakePeerUnsteady(t *testing.T) {
	for events, want := range map[string]bool{
		"s.s.": false, "s.s.s.": true, "s.s.s..": false, "s...s...s": false, "s.sk.s": false,
	} {
		synctest.Test(t, func(t *testing.T) {
			var s silences
			for _, event := range events {
				if event == '.' {
					<-time.After(5 * time.Second)
				} else {
					s.record(failover.Suspected{Proof: event == 'k'})
				}
			}
			if s.frequent() != want {
				t.Errorf("after %s: want %t", events, want)
			}
		})
	}
}
