package clocks

import (
	"testing"
	"testing/synctest"
	"time"

	"repld/failover"
)

// R19: the agreed time leaves its course only for a majority.
func TestAgreedOffset(t *testing.T) {
	const h, ms = time.Hour, time.Millisecond
	type offsets = []time.Duration
	for name, c := range map[string]struct {
		nodes        int
		peers        offsets
		steady, want time.Duration
	}{
		"a single node follows its clock": {1, nil, h, 0},
		"a step that the peer denies":     {2, offsets{h}, h, h},
		"a step that the peer confirms":   {2, offsets{ms}, h, 0},
		"a step of the peer":              {2, offsets{h}, 0, 0},
		"a step without samples":          {3, nil, -h, -h},
		"a small step":                    {3, nil, 900 * ms, 0},
		"a step that one of two confirms": {3, offsets{0, h}, h, 0},
		"half of the nodes confirm":       {4, offsets{0, h, h}, h, h},
		"a majority of others":            {3, offsets{h, h}, 0, h},
		"noise in their samples":          {3, offsets{h + ms, h + ms}, h, h},
		"all differ":                      {3, offsets{2 * h, 3 * h}, h, h},
	} {
		if got := agreedOffset(c.steady, c.peers, c.nodes); got != c.want {
			t.Errorf("%s: %v, want %v", name, got, c.want)
		}
	}
}

func TestEstimateOffset(t *testing.T) {
	const ms = time.Millisecond
	for _, c := range []struct{ previous, least, most, want time.Duration }{
		{0, -10, 30, 10},
		{50, -100, 9000, 50},
		{0, 5000, 6000, 5000},
		{0, -6000, -5000, -5000},
		{9000, -2000, 3000, 0},
	} {
		if got := estimateOffset(c.previous*ms, c.least*ms, c.most*ms); got != c.want*ms {
			t.Errorf("%d ms: %v", c, got)
		}
	}
}

// R19: while the peers are right, so is the agreed time, after every sequence of five steps,
// heartbeats and waits. A node whose peers are then removed follows its own clock.
// Faults: C1
func TestAgreedTimeSurvivesSteps(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		lease := func() failover.Mono { return failover.Mono(time.Since(began)) }
		const kinds, length, sequences = 6, 5, 6 * 6 * 6 * 6 * 6
		for run := range 2 * sequences {
			peers := []string{"b", "c"}[:1+run/sequences]
			c := NewSkewMonitor(func() []string { return peers }, lease, 0)
			for i, rest := 0, run; i < length; i, rest = i+1, rest/kinds {
				switch event := rest % kinds; event {
				case 0, 1, 2:
					c.SetSkew(time.Duration(event-1) * time.Hour)
				case 3, 4:
					c.Observe(peers[event%len(peers)], time.Now().UnixNano(), lease())
				default:
					time.Sleep(time.Minute)
				}
				if off := time.Until(c.Now()); off != 0 {
					t.Fatalf("sequence %d, event %d: the agreed time is %v off", run, i, off)
				}
			}
			peers = nil
			time.Sleep(offsetLifetime)
			if !c.Now().Equal(c.UncorrectedNow()) {
				t.Fatalf("sequence %d: a single node does not follow its clock", run)
			}
		}
	})
}
