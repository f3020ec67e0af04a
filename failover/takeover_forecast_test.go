package failover

import (
	"cmp"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"repld/wal"
)

// R18: the forecast of TakeOver matches the real election. Each seed generates a cluster with some
// faults. Its active then dies, and real detectors hold an election.
func TestTakeOverMatchesElection(t *testing.T) {
	reached := map[string]int{}
	for seed := range uint64(2000) {
		p := randomTakeoverInput(seed)
		o, next := TakeOver(p), runElection(p)
		hot := slices.ContainsFunc(o.Heirs, func(n string) bool { return !p.Stands[n].Lagged })
		switch {
		case next == "" && len(o.Heirs) == 0:
			reached["nobody"]++
		case slices.Contains(o.Heirs, next):
			reached["a successor"]++
		case p.Stands[next].Full && !hot:
			// A full node is better than no active: it serves reads, and writes that free space.
			reached["a full node"]++
		default:
			t.Fatalf("seed %d: %q takes over, foretold was %+v\n%+v\nterms %+v", seed, next, o, p, p.Members)
		}
		checkRefusals(t, o.Refusals, o.Why)
		for _, why := range []string{"paused", "mode is manual", "without a majority", "has no data", "is held", "cannot be promoted", "has no state", "could not write", "quorum would be lost", "could lose",
			"a hot standby", "membership change", "could not commit"} {
			reached[why] += strings.Count(strings.Join(o.Why, ";"), why)
		}
	}
	t.Log(reached)
	for what, n := range reached {
		if n == 0 {
			t.Errorf("no seed came to %q", what)
		}
	}
}

// randomTakeoverInput generates a cluster in which a is active in epoch 3.
func randomTakeoverInput(seed uint64) TakeoverInput {
	r := rand.New(rand.NewPCG(seed, 18))
	rare := func() bool { return r.IntN(16) == 0 }
	text := func() string {
		if rare() {
			return "for a reason"
		}
		return ""
	}
	p := TakeoverInput{Without: "a", Nodes: []string{"a", "b", "c", "d"}[:2+r.IntN(3)], Shared: true, Voted: r.IntN(2) == 0, Stands: map[string]FailoverStatus{}}
	if len(p.Nodes) == 2 || r.IntN(2) == 0 {
		p.Witnesses = []string{"w"}
	}
	all := slices.Concat(p.Nodes, p.Witnesses)
	k, paused, shrink := r.IntN(len(p.Nodes)), rare(), r.IntN(3) > 0
	set := func(active string) wal.SyncSet {
		return wal.SyncSet{Version: 1, Members: without(p.Nodes, []string{active}), K: k}
	}
	p.Token = Record{Epoch: 3, Holder: "a", Sync: set("a"), Rev: 4}
	p.Members = &Members{Epoch: 3, Change: 1, Holder: "a", Voters: all, Leased: !rare()}
	switch last := all[len(all)-1]; r.IntN(10) {
	case 0:
		p.Members.Joining, p.Members.Voters = Joining{Node: last}, all[:len(all)-1]
	case 1:
		p.Members.Former = [][]string{all[:len(all)-1]}
	case 2:
		p.Members.Leaving, p.Members.Voters = Leaving{Node: last, Mute: true}, all[:len(all)-1]
	}
	for _, n := range all[1:] {
		if rare() {
			if r.IntN(2) == 0 {
				p.Away = append(p.Away, n)
			}
			continue
		}
		a := Answer{Node: n, Reachable: true, Role: RoleWitness, Epoch: 3, Holder: "a", Sync: set("a"), Blank: true}
		s := FailoverStatus{Automatic: !rare(), Paused: paused, Voteless: text()}
		if n != "w" {
			a.Role, a.Blank, a.Held, a.Stateless = RoleStandby, rare(), rare(), text()
			if !a.Blank {
				a.Voter, a.Position = r.IntN(7) > 0, wal.Position{Epoch: 3, LSN: wal.LSN(8 + r.IntN(2)), Hash: 7}
			}
			s.Lagged, s.Next, s.Shrink, s.Unfit, s.Unwritten, s.Full = r.IntN(4) == 0, set(n), shrink, text(), text(), rare()
			if !a.Blank && r.IntN(4) == 0 {
				s.Consents = "2 records"
			}
		}
		p.Answers, p.Stands[n] = append(p.Answers, a), s
	}
	return p
}

// runElection delivers the active's heartbeats to the nodes of p for one second and then stops. It
// returns the node that is promoted within 5 s, or "".
func runElection(p TakeoverInput) (active string) {
	const interval Mono = 100e6
	beats := []Beat{{Node: "a", Role: RoleActive, Epoch: 3, Holder: "a", Voter: true}}
	detectors := map[string]*Detector{}
	for _, a := range p.Answers {
		s := p.Stands[a.Node]
		b := Beat{Node: a.Node, Role: a.Role, Epoch: 3, Holder: "a", Position: a.Position, Voter: a.Voter, Blank: a.Blank, Held: a.Held, Lagged: s.Lagged, Full: s.Full,
			Unfit: cmp.Or(s.Unfit, a.Stateless), Paused: Maintenance{On: s.Paused}, Members: p.Members}
		b = withCondition(b)
		d := NewDetector(DetectorOptions{Node: a.Node, Nodes: p.Nodes, Witnesses: p.Witnesses, Automatic: s.Automatic, Interval: interval, Suspect: 5 * interval, Lease: 5 * interval,
			Startup: 10 * interval, Stagger: 3 * interval})
		d.Step(SelfChanged{Self: Self{Beat: b, Away: p.Away}})
		beats, detectors[a.Node] = append(beats, b), d
	}
	var step func(node string, ob DetectorEvent)
	step = func(node string, ob DetectorEvent) {
		for _, m := range detectors[node].Step(ob) {
			switch m := m.(type) {
			case AskVotes:
				for _, a := range p.Answers {
					if a.Node != node {
						step(node, Voted{Round: m.Round, Node: a.Node, Vote: detectors[a.Node].Judge(m.Poll)})
					}
				}
			case Promote:
				if err := afterElection(p, node); err != nil {
					step(node, TriedPromotion{Err: err})
				} else if active == "" {
					active = node
				}
			}
		}
	}
	for tick := Mono(1); tick < 60 && active == ""; tick++ {
		if tick == 10 {
			beats = beats[1:]
		}
		for _, a := range p.Answers {
			for _, b := range beats {
				step(a.Node, BeatHeard{Beat: b})
			}
			step(a.Node, Clock{Now: tick * interval})
		}
	}
	return active
}

// afterElection models the rest of a failover: writing the token and applying the promotion rule.
func afterElection(p TakeoverInput, node string) error {
	// A joining node enters the token log only after it has got its vote.
	s, votes, voters := p.Stands[node], 0, without(slices.Concat(p.Nodes, p.Witnesses), append(slices.Clone(p.Away), p.Members.Joining.Node))
	for _, v := range voters {
		if o, runs := p.Stands[v]; runs && o.Voteless == "" {
			votes++
		}
	}
	if s.Unwritten != "" || p.Voted && 2*votes <= len(voters) {
		return errors.New("the token is not written")
	}
	plan := Decide(DecisionInput{Candidate: node, Nodes: p.Nodes, Answers: p.Answers, Token: p.Token, Shared: true, Next: s.Next, Vacant: true, Shrink: s.Shrink, AllowDataLoss: s.Consents != ""})
	if !plan.Allowed {
		return fmt.Errorf("%v", plan.Reasons)
	}
	return nil
}
