package failover

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"repld/wal"
)

// R18: each criterion outweighs all later ones.
func TestRanking(t *testing.T) {
	r := Ranking{
		PreferZone: "main", Service: &Service{Port: true},
		Members: &Members{Intent: Intent{Drained: map[string]string{"b": "drained"}}},
	}
	flaws := []struct {
		name string
		add  func(*Beat)
	}{
		{"lagged", func(b *Beat) { b.Lagged = true }},
		{"full", func(b *Beat) { b.Full = true }},
		{"limited", func(b *Beat) { b.Limited = true }},
		{"sick", func(b *Beat) { b.Sick = "no answer" }},
		{"slow", func(b *Beat) { b.Reported = &Condition{SyncTime: SlowSync} }},
		{"far behind", func(b *Beat) { b.Position.LSN = 0 }},
		{"in another zone", func(b *Beat) { b.Zone = "far" }},
		{"of a lower priority", func(b *Beat) { b.Priority = -1 }},
	}
	check := func(name string, flaw func(*Beat), lesser int) {
		good := Beat{Zone: "main", Position: wal.Position{LSN: maxCandidateLag + 1}}
		b, c := good, good
		flaw(&b)
		for _, f := range flaws[lesser:] {
			f.add(&c)
		}
		got := r.Order([]string{"b", "c"}, func(n string) Beat { return map[string]Beat{"b": b, "c": c}[n] })
		if got[0] != "c" {
			t.Errorf("a node that is %s goes first", name)
		}
	}
	for i, f := range flaws {
		check(f.name, f.add, i+1)
	}
	check("drained", func(b *Beat) { b.Run = "drained" }, 3)
	check("stopping", func(b *Beat) { b.Reported = &Condition{Stopping: true} }, 3)
	check("without a client port", func(b *Beat) { b.Service = &Service{} }, 3)
}

func TestZonesCountOnlyIfOneIsPreferred(t *testing.T) {
	beats := map[string]Beat{"b": {}, "c": {Zone: "east", Priority: 1}}
	got := Ranking{}.Order([]string{"b", "c"}, func(n string) Beat { return beats[n] })
	if got[0] != "c" {
		t.Errorf("the order is %v", got)
	}
}

// A node is far behind only in comparison with those that could be chosen in its place.
func TestRankingComparesLogsOfEquals(t *testing.T) {
	at := func(lags wal.LSN) wal.Position { return wal.Position{LSN: lags * maxCandidateLag} }
	beats := map[string]Beat{"b": {Position: at(1)}, "c": {Position: at(3)}, "d": {Position: at(9), Lagged: true}}
	got := Ranking{}.Order(slices.Sorted(maps.Keys(beats)), func(n string) Beat { return beats[n] })
	if strings.Join(got, " ") != "c b d" {
		t.Errorf("the order is %v", got)
	}
}

// R18: an election, its forecast and a drain choose the same node, whose name does not sort first.
func TestAllChooseOneSuccessor(t *testing.T) {
	for name, beats := range map[string]map[string]Beat{
		"zone":     {"b": {Zone: "far", Priority: 9}, "c": {Zone: "main"}},
		"priority": {"c": {Priority: 1}},
		"drain":    {"b": {Run: "drained"}},
	} {
		p := healthyGroup("a b c")
		p.Without, p.Beats, p.PreferZone = "a", beats, "main"
		p.Members.Intent.Drained = map[string]string{"b": "drained"}
		if got := TakeOver(p.TakeoverInput).Heirs; !slices.Equal(got, []string{"c", "b"}) {
			t.Errorf("%s: the forecast is %v", name, got)
		}
		if got := MayStop(p).Successor; got != "c" {
			t.Errorf("%s: a drain chooses %q", name, got)
		}
		beatOf := func(n string) Beat {
			b := beats[n]
			b.Node, b.Role, b.Voter = n, RoleStandby, true
			return withCondition(b)
		}
		for node, other := range map[string]string{"b": "c", "c": "b"} {
			d := NewDetector(DetectorOptions{Node: node, Nodes: p.Nodes, Suspect: 5, Stagger: 1, PreferZone: "main"})
			d.Step(SelfChanged{Self: Self{Beat: beatOf(node)}})
			d.self.Members = p.Members
			d.Step(BeatHeard{Beat: beatOf(other)})
			first := node == "c"
			winsAsRival := name == "drain" || d.outranks(pollOf(beatOf(other))) == first
			if (d.electionDelay() == 0) != first || !winsAsRival {
				t.Errorf("%s: %s does not let c go first in an election", name, node)
			}
		}
	}
}

// R30: a rival may not know that it is drained, so that must not decide between two candidates.
func TestRivalsCompareOnlyTheirPolls(t *testing.T) {
	d := &Detector{peers: map[string]*peerView{"c": {beat: Beat{Node: "c", Run: "drained"}}}}
	d.o.Node, d.self.Beat.Node = "b", "b"
	d.self.Members = &Members{Intent: Intent{Drained: map[string]string{"c": "drained"}}}
	if d.outranks(Poll{Candidate: "c", Priority: 10}) || !d.outranks(Poll{Candidate: "c"}) {
		t.Error("b and c do not agree on who is the better candidate")
	}
	if !d.outranks(Poll{Candidate: "c", Priority: 10, Zone: "east"}) {
		t.Error("b does not compare zones as a rival of release 0.7.0 does")
	}
	d.self.SetCondition(Condition{Stopping: true})
	if !d.ownPoll().Limited || d.outranks(Poll{Candidate: "c"}) {
		t.Error("the poll of b does not show that it is about to stop")
	}
}
