package diskhealth

import (
	"testing"
	"testing/synctest"
	"time"

	"repld/failover"
	"repld/internal/group/alarms"
)

// R34
func TestOneSlowProbeIsCheckedAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var m Monitor
		for i, step := range []struct {
			took      time.Duration
			slow, due bool
		}{{0, false, false}, {time.Second, false, true}, {time.Second, true, true}, {0, false, false}} {
			err := m.Probe(func() error {
				<-time.After(step.took)
				return nil
			})
			m.sample(Options{Stall: time.Minute})
			c := m.Describe(failover.Condition{})
			if err != nil || c.Slow() != step.slow || m.ProbeDue() != step.due {
				t.Errorf("probe %d: %+v, due %t, %v", i, c, m.ProbeDue(), err)
			}
		}
		<-time.After(probeInterval)
		if !m.ProbeDue() {
			t.Error("an idle disk is not probed")
		}
	})
}

// R12
func TestHungProbeEndsWitness(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var m Monitor
		o := Options{Stall: 10 * time.Second, Alarms: alarms.New(nil)}
		o.Peers = func(func(failover.Beat)) {}
		err := m.Probe(func() error { return m.Run(t.Context(), o) })
		if err == nil || o.Alarms.Get(AlarmFault) == "" {
			t.Errorf("%v, with the alarms %v", err, o.Alarms.List())
		}
	})
}

// R34
func TestOnlyMostlySlowDiskStaysSlow(t *testing.T) {
	for samples, want := range map[string]bool{
		"SSSSSSSS...": true, "SSSSSSSSSSSS........": false, "S..S..S..S.": false,
	} {
		var m Monitor
		for _, sample := range samples {
			m.setSyncTimeLocked(map[rune]failover.Mono{'S': 1e9, '.': 1e6}[sample])
		}
		if got := m.Describe(failover.Condition{}).Slow(); got != want {
			t.Errorf("after %s, slow is %t", samples, got)
		}
	}
}
