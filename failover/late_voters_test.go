package failover

import (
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

// R30: if late votes leave a group without an active, a remedy is for those.
func TestRemedyForLateVoter(t *testing.T) {
	p := pair()
	lateWitness(&p)
	p.Without, p.Answers = "", p.Answers[1:]
	delete(p.Stands, "a")
	if got := Remedies(p); !strings.Contains(strings.Join(got, "\n"), remedyLateVoters) {
		t.Errorf("the remedies are %q", got)
	}
}

// R30: a vote counts for as long as an answer could give a lease. After that, the candidate names
// the voter and a remedy.
func TestVoteCountsWithinLease(t *testing.T) {
	const ms Mono = 1e6
	for roundTrip, want := range map[Mono]string{
		250 * ms: "promote", 450 * ms: "promote", 550 * ms: "w did not vote within 500 ms; shorten",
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
		step(SelfChanged{Self: Self{Beat: Beat{Node: "b", Role: RoleStandby, Epoch: 3, Holder: "a", Voter: true}}})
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
