//go:build integration

package sim

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"repld/internal/operate/admin"
	"repld/test/support/testenv"
)

// sites is a pair with a witness, at the given round trips from the active.
type sites struct {
	standby, witness time.Duration
	standbyLeads     bool // the token log; otherwise the witness does
}

// run lets the nodes measure their distances, and then calls event.
func (s sites) run(t *testing.T, event func(*badDay)) Service {
	t.Helper()
	return measure(t, BadDay{Nodes: 2, Length: 30 * time.Second, harm: func(d *badDay) {
		leader, other := witnessName, d.standby.name
		if s.standbyLeads {
			leader, other = other, leader
		}
		d.moveTokenLeader(leader, other)
		for range 15 { // a forecast distrusts a link for a while after several cuts
			if len(d.forecast().Successors) == 0 {
				d.sleep(time.Second)
			}
		}
		for node, roundTrip := range map[string]time.Duration{d.standby.name: s.standby, witnessName: s.witness} {
			d.net.setDetour(node, roundTrip/2-d.c.Delay)
			defer d.net.setDetour(node, 0)
		}
		d.sleep(3 * time.Second)
		d.longestPause.Store(0)
		event(d)
	}})
}

// crash keeps a node down for the rest of the day. Its peers get no proof of its death.
func (d *badDay) crash(h *host) {
	h.powerOff(d.powerLoss())
	d.wait(d.left())
	h.powerOn()
}

func (d *badDay) forecast() admin.TakeoverForecast {
	return admin.ValueOrZero(d.first.running().node.Status(context.Background(), false).TakeOver)
}

// R18, R30: a witness that sustains the lease also elects, as the status says.
func TestPausesWithDistantVoters(t *testing.T) {
	const ms = time.Millisecond
	for _, c := range []struct {
		standby, witness time.Duration
		pause            time.Duration // the longest in any run
		// If these are set, they limit the median; see [checkMedianPause].
		activeDies, standbyDies time.Duration
	}{
		{standby: 30 * ms, witness: 150 * ms, pause: 2500 * ms},
		{standby: 2 * ms, witness: 250 * ms, pause: 4000 * ms},
		{standby: 2 * ms, witness: 390 * ms, pause: pauseNearElection, activeDies: 6000 * ms, standbyDies: 7000 * ms},
	} {
		for _, standbyLeads := range []bool{false, true} {
			s := sites{c.standby, c.witness, standbyLeads}
			check := func(t *testing.T, median time.Duration, event func(*badDay)) {
				run := func() Service {
					got := s.run(t, event)
					if got.LongestPause > c.pause {
						t.Errorf("writes paused for more than %v", c.pause)
					}
					return got
				}
				if median == 0 {
					run()
					return
				}
				testenv.Long(t)
				checkMedian(t, median, run)
			}
			t.Run(fmt.Sprintf("%v,%v,%t,active", c.standby, c.witness, standbyLeads), func(t *testing.T) {
				check(t, c.activeDies, func(d *badDay) {
					if f := d.forecast(); len(f.Successors) != 1 {
						t.Errorf("the forecast is %+v", f)
					}
					d.crash(d.first)
				})
			})
			t.Run(fmt.Sprintf("%v,%v,%t,standby", c.standby, c.witness, standbyLeads), func(t *testing.T) {
				check(t, c.standbyDies, func(d *badDay) { d.crash(d.standby) })
			})
		}
	}
}

// R18, R34: the status does not count on a witness that is too far away, and doctor has its
// distance, although the connection has no TCP statistics.
func TestTooDistantWitnessIsReported(t *testing.T) {
	for _, roundTrip := range []time.Duration{450 * time.Millisecond, 550 * time.Millisecond} {
		sites{witness: roundTrip, standbyLeads: true}.run(t, func(d *badDay) {
			if f := d.forecast(); len(f.Successors) > 0 || !strings.Contains(fmt.Sprint(f.Why), "too late for a vote") {
				t.Errorf("at %v, the forecast is %+v", roundTrip, f)
			}
			g := d.first.running().node.Group()
			all, err := admin.Checkups.Run(context.Background(), g.API(), admin.Scope{Local: true})
			if err != nil {
				t.Error(err)
				return
			}
			for _, p := range all[0].Paths {
				if p.To == witnessName && p.RTTMillis < float64(roundTrip.Milliseconds())-1 {
					t.Errorf("doctor shows %.0f ms for %v", p.RTTMillis, roundTrip)
				}
			}
		})
	}
}
