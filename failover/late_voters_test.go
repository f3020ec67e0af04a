package failover

import (
	"slices"
	"strings"
	"testing"
)

// lateWitness makes w answer both nodes of a pair too late.
func lateWitness(p *TakeoverInput) {
	for _, n := range p.Nodes {
		s := p.Stands[n]
		s.Late = map[string]Mono{"w": 450e6}
		p.Stands[n] = s
	}
}

// R34: no stop relies on a voter that answers too late, but that voter itself may stop.
func TestStopDoesNotRelyOnLateVoter(t *testing.T) {
	for node, refused := range map[string]bool{"a": true, "b": true, "w": false} {
		p := healthyGroup("a b w")
		p.Without = node
		lateWitness(&p.TakeoverInput)
		if why := strings.Join(MayStop(p).Why, "; "); strings.Contains(why, "too late") != refused || (why != "") != refused {
			t.Errorf("the stop of %s: %q", node, why)
		}
	}
}

// R30: if late votes keep a group from writing, a remedy is for those. A promotion is none, unless
// the active needs no lease.
func TestRemedyForLateVoter(t *testing.T) {
	for _, c := range []struct {
		active, down string
		paused       bool
	}{{"", "a", false}, {"a", "b", false}, {"", "a", true}} {
		p := pair()
		lateWitness(&p)
		p.Without = c.active
		p.Answers = slices.DeleteFunc(p.Answers, func(a Answer) bool { return a.Node == c.down })
		delete(p.Stands, c.down)
		for n, s := range p.Stands {
			s.Paused = c.paused
			p.Stands[n] = s
		}
		got := strings.Join(Remedies(p), "\n")
		if !strings.Contains(got, remedyLateVoters) || strings.Contains(got, "promote") != c.paused {
			t.Errorf("%+v: the remedies are %q", c, got)
		}
	}
}

// R30, R36: a vote counts for as long as an answer sustains a lease. After that, the candidate
// names the voter and a remedy.
func TestVoteCountsWithinLease(t *testing.T) {
	const ms Mono = 1e6
	for roundTrip, want := range map[Mono]string{
		250 * ms: "promote", 400 * ms: "promote", 420 * ms: "w did not vote within 400 ms; shorten",
	} {
		d := NewDetector(DetectorOptions{
			Node: "b", Nodes: []string{"a", "b"}, Witnesses: []string{"w"}, Automatic: true,
			Interval: 100 * ms, Suspect: 500 * ms, Lease: 500 * ms,
		})
		got := ""
		step := func(e DetectorEvent) {
			for _, action := range d.Step(e) {
				switch action := action.(type) {
				case Promote:
					got = "promote"
				case Waits:
					got = action.Reason
				}
			}
		}
		witness := BeatHeard{Beat: Beat{Node: "w", Role: RoleWitness, Epoch: 3, Holder: "a"}}
		step(SelfChanged{Self: Self{Beat: withCondition(Beat{Node: "b", Role: RoleStandby, Epoch: 3, Holder: "a", Voter: true})}})
		step(BeatHeard{Beat: Beat{Node: "a", Role: RoleActive, Epoch: 3, Holder: "a"}})
		step(witness)
		step(LinkLost{Node: "a"})
		step(LinkRefused{Node: "a"})
		for now := Mono(0); now <= roundTrip; now += 10 * ms {
			step(witness)
			step(Clock{Now: 1 + now})
		}
		step(Voted{Round: 1, Node: "w", Vote: Vote{Support: true}})
		if !strings.Contains(got, want) {
			t.Errorf("a vote after %d ms: got %q, want %q", roundTrip.Milliseconds(), got, want)
		}
	}
}
