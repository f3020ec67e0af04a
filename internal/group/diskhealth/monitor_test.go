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

// R12, R36
func TestWitnessOutlastsHungProbe(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var m Monitor
		o := Options{Stall: 10 * time.Second, Alarms: alarms.New(nil)}
		o.Peers = func(func(failover.Beat)) {}
		o.SlowPredecessor = func() string { return "" }
		ended := make(chan error, 1)
		go func() { ended <- m.Run(t.Context(), o) }()
		for _, took := range []time.Duration{time.Hour + time.Millisecond, 0} {
			err := m.Probe(func() error {
				<-time.After(took)
				return nil
			})
			if took == 0 {
				<-time.After(time.Second) // for the next sample
			}
			fault := o.Alarms.Get(AlarmFault)
			if err != nil || len(ended) > 0 || (fault != "") != (took > 0) {
				t.Errorf("after a probe of %v: %v, ended %d, alarm %q", took, err, len(ended), fault)
			}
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
