package failover

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"repld/test/support/testenv"
	"repld/wal"
)

var names = []string{"a", "b", "c", "d"}

// others returns the first n names without self.
func others(n int, self string) []string {
	return slices.DeleteFunc(slices.Clone(names[:n]), func(s string) bool { return s == self })
}

// subsets calls fn with each subset of {0..n-1} as a bit set.
func subsets(n int, fn func(set int)) {
	for s := range 1 << n {
		fn(s)
	}
}

func in(set, i int) bool { return set&(1<<i) != 0 }

func count(set int) int {
	n := 0
	for ; set != 0; set &= set - 1 {
		n++
	}
	return n
}

// oneEpoch is a cluster in which "a" held epoch 1 with all other nodes in V. LSN 2 is on a and on
// the nodes in acked, and is committed if there are at least k of them. Only a has the unacked LSN
// 3.
type oneEpoch struct {
	n, k                    int
	acked, answers, nonVote int // bit sets over names
	blank                   int
}

func (c oneEpoch) decisionInput(candidate int, shared bool) DecisionInput {
	s := DecisionInput{Candidate: names[candidate], Nodes: names[:c.n], Shared: shared}
	if shared {
		// An empty store would be treated as not shared.
		s.Token = Record{Rev: 1, Epoch: 1, Holder: "a"}
	}
	s.Next = wal.SyncSet{Members: others(c.n, s.Candidate)}
	set := setOf(1, c.k, others(c.n, "a")...)
	for i := range c.n {
		a := Answer{Node: names[i], Reachable: in(c.answers, i)}
		if a.Reachable {
			a.Epoch, a.Holder, a.Sync, a.Tenures = 1, "a", set, []Tenure{{Epoch: 1, Holder: "a", Sync: set}}
			a.Position = wal.Position{Epoch: 1, LSN: c.end(i), Hash: wal.Hash(c.end(i))}
			a.Voter, a.Blank = !in(c.nonVote|c.blank, i), in(c.blank, i)
		}
		if a.Blank {
			a.Epoch, a.Holder, a.Sync, a.Tenures, a.Position = 0, "", wal.SyncSet{}, nil, wal.Position{}
		}
		s.Answers = append(s.Answers, a)
	}
	return s
}

func (c oneEpoch) end(i int) wal.LSN {
	switch {
	case in(c.blank|c.nonVote, i):
		return 0 // blank or restored from an older copy, so its acked records are gone
	case i == 0:
		return 3
	case in(c.acked, i):
		return 2
	}
	return 1
}

// eachOneEpoch visits every such cluster of up to four data nodes. At most one acking node was
// wiped or restored, which k ≥ 1 tolerates (R1). With k = 0 only a has the write, so a is never
// wiped.
func eachOneEpoch(fn func(c oneEpoch, committed bool)) {
	for n := 1; n <= 4; n++ {
		for k := 0; k < n; k++ {
			subsets(n-1, func(ack int) {
				subsets(n, func(answers int) {
					c := oneEpoch{n: n, k: k, acked: ack << 1, answers: answers}
					committed := count(ack) >= k
					fn(c, committed)
					for i := range n {
						if k == 0 && i == 0 {
							continue
						}
						wiped, old := c, c
						wiped.blank, old.nonVote = 1<<i, 1<<i
						fn(wiped, committed)
						fn(old, committed)
					}
				})
			})
		}
	}
}

// countLostWrites counts the inputs for which the rule allows, without consent, a promotion that
// loses the committed LSN.
func (r rule) countLostWrites(shared bool) (lost, allowed int, first string) {
	eachOneEpoch(func(c oneEpoch, committed bool) {
		for candidate := range c.n {
			p := r.decide(c.decisionInput(candidate, shared))
			if !p.Allowed {
				continue
			}
			allowed++
			if committed && p.Target.LSN < 2 {
				lost++
				if first == "" {
					first = fmt.Sprintf("%+v, candidate %s: %+v", c, names[candidate], p)
				}
			}
		}
	})
	return lost, allowed, first
}

// R1, R5, R11: the adopted log contains every acked write. The test is exhaustive over clusters of
// up to four data nodes, all k, and all sets of acking and responding nodes.
func TestDecideNeverLosesCommitted(t *testing.T) {
	for _, shared := range []bool{true, false} {
		lost, allowed, first := rule{}.countLostWrites(shared)
		if lost > 0 {
			t.Fatalf("shared %v: %d lost, first: %s", shared, lost, first)
		}
		if allowed < 300 {
			t.Fatalf("shared %v: only %d promotions allowed; the test shows nothing", shared, allowed)
		}
	}
}

// Each clause of the rule is needed: without it the same search finds a lost write.
func TestDecideClausesAreNeeded(t *testing.T) {
	testenv.Long(t)
	for name, r := range map[string]rule{
		"blank nodes count":         {countBlank: true, countNonVoters: true},
		"non-voters count":          {countNonVoters: true},
		"|V| - k members":           {fewerMembers: true},
		"continue from candidate":   {candidateSource: true},
		"one fewer, k of one group": {fewerMembers: true, minorityGrants: true},
	} {
		if lost, _, _ := r.countLostWrites(true); lost == 0 {
			t.Errorf("%s: nothing is lost, so either the clause or the test is idle", name)
		}
	}
}

// R5, availability: with every node answering as a voter, each node may be promoted, for every k.
func TestDecideAllows(t *testing.T) {
	for n := 1; n <= 4; n++ {
		for k := 0; k < n; k++ {
			for candidate := range n {
				s := oneEpoch{n: n, k: k, answers: 1<<n - 1}.decisionInput(candidate, false)
				s.Next.K = k
				p := Decide(s)
				if !p.Allowed || p.Consented || p.Epoch != 2 || p.Source != "a" || p.Next.Version != 2 {
					t.Fatalf("n %d, k %d, candidate %s: %+v", n, k, names[candidate], p)
				}
			}
		}
	}
}

func threeNodes(k int) DecisionInput {
	return oneEpoch{n: 3, k: k, acked: 6, answers: 7}.decisionInput(1, false)
}

func withUnreachable(s DecisionInput, nodes ...string) DecisionInput {
	s.Answers = slices.Clone(s.Answers)
	for i, a := range s.Answers {
		if slices.Contains(nodes, a.Node) {
			s.Answers[i] = Answer{Node: a.Node, Err: "connection refused"}
		}
	}
	return s
}

func TestDecideTable(t *testing.T) {
	two := 2
	for _, c := range []struct {
		name    string
		s       DecisionInput
		change  func(*DecisionInput)
		allowed bool
		want    string // part of a reason, or of the loss with consent
	}{
		{name: "holder gone, both standbys", s: withUnreachable(threeNodes(1), "a"), allowed: true},
		{name: "holder and one standby gone", s: withUnreachable(threeNodes(1), "a", "c"), want: "or 2 of [b c]"},
		{name: "k = 0 and the holder gone", s: withUnreachable(threeNodes(0), "a"), want: "epoch 1: its active a"},
		{name: "k = 0 and the holder there", s: withUnreachable(threeNodes(0), "c"), allowed: true},
		{name: "consent", s: withUnreachable(threeNodes(0), "a"), change: func(s *DecisionInput) { s.AllowDataLoss = true }, allowed: true, want: "consented to data loss: unknown beyond LSN 2"},
		{name: "consent, committed is known", s: withUnreachable(threeNodes(1), "a", "c"), change: func(s *DecisionInput) {
			s.AllowDataLoss = true
			s.Answers[1].Committed = 9
		}, allowed: true, want: "LSN 3 to 9, unknown beyond"},
		{name: "committed beyond every log", s: threeNodes(1), change: func(s *DecisionInput) { s.Answers[2].Committed = 9 }, want: "LSN 9 was committed"},
		{name: "two histories", s: withUnreachable(threeNodes(1), "a"), change: func(s *DecisionInput) { s.Answers[2].Position.Hash = 77 }, want: "two histories of epoch 1"},
		// b and c were promoted concurrently, and each granted epoch 2 to itself. Both grants
		// count, as does a's. After a power cut of all machines, the log tails are in doubt. Grants
		// stay valid, and the logs count once every node responds (R8).
		{name: "standbys in doubt, the holder whole", s: threeNodes(1), change: withDoubt("b", "c"), allowed: true},
		{name: "all in doubt, all answer", s: threeNodes(1), change: withDoubt("a", "b", "c"), allowed: true},
		{name: "all in doubt, one does not answer", s: withUnreachable(threeNodes(1), "a"), change: withDoubt("b", "c"), want: "b is not a voter"},
		{name: "epoch granted twice, all there", s: threeNodes(1), change: withContestedEpoch, allowed: true},
		{name: "epoch granted twice, the old holder gone", s: withUnreachable(threeNodes(1), "a"), change: withContestedEpoch, allowed: true},
		{name: "epoch granted twice, a rival gone", s: withUnreachable(threeNodes(1), "a", "c"), change: withContestedEpoch, want: "epoch 2: its active b, and 1 of [a c]"},
		{name: "next set cannot commit", s: withUnreachable(threeNodes(1), "a"), change: func(s *DecisionInput) { s.Next.K = two }, want: "nothing could be committed"},
		{name: "blank candidate", s: threeNodes(1), change: func(s *DecisionInput) {
			s.Answers[1].Blank, s.Answers[1].Voter, s.AllowDataLoss = true, false, true
		}, want: "b is blank"},
		{name: "candidate that does not vote", s: threeNodes(1), change: func(s *DecisionInput) { s.Answers[1].Voter = false }, want: "b is not a voter"},
		{name: "candidate that does not vote, consent", s: threeNodes(1), change: func(s *DecisionInput) {
			s.Answers[1].Voter, s.AllowDataLoss = false, true
		}, allowed: true, want: "b is not a voter"},
		{name: "candidate silent", s: withUnreachable(threeNodes(1), "b"), want: "the candidate b did not answer"},
		{name: "healthy active", s: threeNodes(1), change: func(s *DecisionInput) { s.Answers[0].Role = RoleActive }, allowed: true, want: "a is active in epoch 1 and will be fenced"},
		{name: "forgotten sets", s: threeNodes(1), change: func(s *DecisionInput) { s.Answers[0].Forgotten = 1 }, want: "no longer has a record"},
		{name: "unknown set", s: withUnreachable(threeNodes(1), "a"), change: func(s *DecisionInput) {
			for i := range s.Answers {
				s.Answers[i].Tenures = append([]Tenure(nil), Tenure{Epoch: 1, Holder: "a"})
			}
		}, want: "the sync set is not known"},
		// After an unfinished promotion of c to epoch 2, both epochs apply until the first record
		// of epoch 2 is found.
		{name: "after an unfinished promotion, its holder gone", s: withUnreachable(threeNodes(0), "c"), change: withUnfinishedPromotion("c", 0), want: "epoch 2: its active c"},
		{name: "after an unfinished promotion, all there", s: threeNodes(0), change: withUnfinishedPromotion("c", 0), allowed: true},
		{name: "after an unfinished promotion, old holder gone", s: withUnreachable(threeNodes(0), "a"), change: withUnfinishedPromotion("c", 0), want: "epoch 1: its active a"},
	} {
		t.Run(c.name, func(t *testing.T) {
			if c.change != nil {
				c.change(&c.s)
			}
			p := Decide(c.s)
			if p.Allowed != c.allowed || !strings.Contains(strings.Join(p.Reasons, "; "), c.want) {
				t.Fatalf("allowed %v, reasons %q, needed %q", p.Allowed, p.Reasons, p.Needed)
			}
			if c.allowed != p.Consented && c.s.AllowDataLoss {
				t.Fatalf("consented %v", p.Consented)
			}
		})
	}
}

// withUnfinishedPromotion records on every reachable node that holder was granted epoch 2.
func withUnfinishedPromotion(holder string, k int) func(*DecisionInput) {
	return func(s *DecisionInput) {
		set := setOf(2, k, others(3, holder)...)
		for i, a := range s.Answers {
			if a.Reachable {
				s.Answers[i].Epoch, s.Answers[i].Holder, s.Answers[i].Sync = 2, holder, set
				s.Answers[i].Tenures = append(slices.Clone(a.Tenures), Tenure{Epoch: 2, Holder: holder, Sync: set})
			}
		}
	}
}

// withDoubt marks the log tails of nodes as in doubt (R8).
func withDoubt(nodes ...string) func(*DecisionInput) {
	return func(s *DecisionInput) {
		for i, a := range s.Answers {
			if slices.Contains(nodes, a.Node) {
				s.Answers[i].Voter, s.Answers[i].Doubt = false, true
			}
		}
	}
}

// Two candidates that could both start an epoch, with consent to data loss or after an earlier
// collision, choose different epochs.
func TestDecideReservedEpochs(t *testing.T) {
	consent := func(candidate string) wal.Epoch {
		s := withUnreachable(threeNodes(1), "a")
		s.Candidate, s.AllowDataLoss = candidate, true
		return Decide(s).Epoch
	}
	if b, c := consent("b"), consent("c"); b == c || b < 2 || c < 2 {
		t.Fatalf("with consent b takes epoch %d and c epoch %d", b, c)
	}
	// a and c do not know of b's forced promotion and continue with epochs 2, 3, 4, …, so b must
	// avoid those.
	if b := consent("b"); b < 100 {
		t.Fatalf("with consent b takes epoch %d, which others reach soon", b)
	}
	again := func(candidate string) wal.Epoch {
		s := withUnreachable(threeNodes(1), "a")
		withContestedEpoch(&s)
		s.Candidate = candidate
		return Decide(s).Epoch
	}
	if b, c := again("b"), again("c"); b == c || b < 3 || c < 3 {
		t.Fatalf("after both took epoch 2, b takes %d and c takes %d", b, c)
	}
	if p := Decide(threeNodes(1)); p.Epoch != 2 {
		t.Fatalf("an ordinary promotion takes epoch %d, want the next one", p.Epoch)
	}
}

// withContestedEpoch makes b and c each record epoch 2 as its own.
func withContestedEpoch(s *DecisionInput) {
	for i, a := range s.Answers {
		if a.Reachable && a.Node != "a" {
			set := setOf(2, 1, others(3, a.Node)...)
			s.Answers[i].Epoch, s.Answers[i].Holder, s.Answers[i].Sync = 2, a.Node, set
			s.Answers[i].Tenures = append(slices.Clone(a.Tenures), Tenure{Epoch: 2, Holder: a.Node, Sync: set})
		}
	}
}

func blankCluster(n int, answers int) DecisionInput {
	s := DecisionInput{Candidate: "a", Nodes: names[:n], Next: wal.SyncSet{Members: others(n, "a"), K: min(1, n-1)}}
	for i := range n {
		s.Answers = append(s.Answers, Answer{Node: names[i], Reachable: in(answers, i), Blank: in(answers, i)})
	}
	return s
}

// R12: a second promotion in a new group waits for the outcome of the first.
func TestBootstrapAwaitsFirstCandidate(t *testing.T) {
	taken, forced := blankCluster(3, 7), blankCluster(3, 7)
	taken.Token.Epoch, taken.Token.Holder, taken.Answers[1].FirstEpoch = 1, "b", 1
	forced.Bootstrap = true
	for i, s := range []DecisionInput{blankCluster(3, 7), taken, forced} {
		for role, allowed := range map[Role]bool{RoleCandidate: false, RoleStandby: true} {
			s.Answers[0].Role, s.Answers[1].Role = RoleCandidate, role
			if p := Decide(s); p.Allowed != allowed {
				t.Errorf("case %d, b is %s: %+v", i, role, p)
			}
		}
	}
}

// R11: a blank node becomes active only in a cluster that is new.
func TestDecideBootstrap(t *testing.T) {
	if p := Decide(blankCluster(1, 1)); !p.Allowed || !p.Bootstrap || p.Epoch != 1 || p.Next.Version != 1 {
		t.Fatalf("single node: %+v", p)
	}
	if p := Decide(blankCluster(3, 7)); !p.Allowed || !p.Bootstrap || p.Consented {
		t.Fatalf("three blank nodes: %+v", p)
	}
	s := blankCluster(3, 3)
	if p := Decide(s); p.Allowed || !strings.Contains(p.explanation(), "--bootstrap") || !slices.Equal(p.Missing, []string{"c"}) {
		t.Fatalf("one is silent: %+v", p)
	}
	s.AllowDataLoss = true
	if p := Decide(s); p.Allowed {
		t.Fatalf("consent to loss is not a word about a new cluster: %+v", p)
	}
	s.Bootstrap = true
	if p := Decide(s); !p.Allowed || !p.Bootstrap {
		t.Fatalf("bootstrap: %+v", p)
	}
	s = blankCluster(3, 7)
	s.Token = Record{Epoch: 7, Holder: "b", Rev: 3}
	if p := Decide(s); p.Allowed || !strings.Contains(p.explanation(), "epoch 7 of b") {
		t.Fatalf("all wiped: %+v", p)
	}
}

// R2, R5: in the fence phase only nodes that granted the epoch count, and a higher epoch ends it.
func TestDecideFence(t *testing.T) {
	s := withUnreachable(threeNodes(1), "a")
	s.Next.K = 1
	survey := Decide(s)
	s.Fenced, s.Next = survey.Epoch, survey.Next
	if p := Decide(s); p.Allowed {
		t.Fatalf("no node granted: %+v", p)
	}
	grant := func(i int, holder string) {
		a := &s.Answers[i]
		a.Epoch, a.Holder, a.Sync = survey.Epoch, holder, survey.Next
		a.Tenures = append(slices.Clone(a.Tenures[:1]), Tenure{Epoch: survey.Epoch, Holder: holder, Sync: survey.Next})
	}
	grant(1, "b")
	if p := Decide(s); p.Allowed || !strings.Contains(strings.Join(p.Missing, " "), "c (refused") {
		t.Fatalf("c did not grant: %+v", p)
	}
	grant(2, "b")
	if p := Decide(s); !p.Allowed || p.Epoch != 2 || p.Next.Version != survey.Next.Version || p.Target.LSN != 2 {
		t.Fatalf("all granted: %+v", p)
	}
	grant(2, "c")
	if p := Decide(s); p.Allowed || !strings.Contains(p.explanation(), "epoch 2 is held by c") {
		t.Fatalf("c granted it to itself: %+v", p)
	}
	s.AllowDataLoss = true
	s.Answers[2].Epoch = 9
	if p := Decide(s); p.Allowed {
		t.Fatalf("consent overrode a higher epoch (R3): %+v", p)
	}
}

// R11: a blank node does not count, even if its epoch file says that it votes: its log is gone.
func TestDecideBlankVoter(t *testing.T) {
	c := oneEpoch{n: 3, k: 1, answers: 0b110, blank: 0b100}
	s := c.decisionInput(1, true)
	for i := range s.Answers {
		s.Answers[i].Voter = s.Answers[i].Reachable
	}
	if p := Decide(s); p.Allowed || slices.Contains(p.Have, "c") {
		t.Errorf("b may be promoted although a is gone and c is blank: %+v", p)
	}
}

// R5: a promotion is refused if even one record that is known to be committed is missing from all
// logs that count.
func TestDecideKnownCommitIsMissing(t *testing.T) {
	for committed, allowed := range map[wal.LSN]bool{2: true, 3: false, 9: false} {
		s := oneEpoch{n: 3, k: 1, acked: 0b110, answers: 0b110}.decisionInput(1, true)
		s.Answers[2].Committed = committed
		if p := Decide(s); p.Allowed != allowed {
			t.Errorf("c knows that %d is committed, the logs end at 2: allowed %v: %v", committed, p.Allowed, p.Reasons)
		}
	}
}

// R5: b started epoch 2 with consent to lose records of a, and fails before a has rejoined. c has
// everything that b acknowledged, so a's longer log from the old history does not block c. A commit
// that a knows of beyond its own log belongs to the new history, and does.
func TestDecideIgnoresDiscardedRecords(t *testing.T) {
	set := setOf(2, 1, "a", "c")
	tenures := []Tenure{{Epoch: 1, Holder: "a", Sync: setOf(1, 0, "b", "c")}, {Epoch: 2, Holder: "b", Sync: set}}
	answer := func(node string, epoch wal.Epoch, end, committed wal.LSN) Answer {
		return Answer{Node: node, Reachable: true, Epoch: 2, Holder: "b", Sync: set, Tenures: tenures, Voter: true, Position: wal.Position{Epoch: epoch, LSN: end, Hash: 1}, Committed: committed}
	}
	for _, c := range []struct {
		name      string
		a         Answer
		allowed   bool
		mayBeLost wal.LSN // known loss, given consent
	}{
		{"of the old history", answer("a", 1, 9, 9), true, 0},
		{"heard of the new one", answer("a", 1, 9, 10), false, 10},
		{"of the same history", answer("a", 2, 4, 9), false, 9},
	} {
		s := DecisionInput{Candidate: "c", Nodes: names[:3], Shared: true, Token: Record{Rev: 2, Epoch: 2, Holder: "b", Sync: set}, Next: wal.SyncSet{Members: []string{"a", "b"}},
			Answers: []Answer{c.a, {Node: "b"}, answer("c", 2, 4, 4)}}
		if p := Decide(s); p.Allowed != c.allowed {
			t.Errorf("%s: allowed %v, want %v: %q", c.name, p.Allowed, c.allowed, p.Reasons)
		}
		if s.AllowDataLoss = true; Decide(s).Loss.To != c.mayBeLost {
			t.Errorf("%s: loss %v", c.name, Decide(s).Loss)
		}
	}
}

// R11, fault H2: only b acked a write, and lost it when its directory was restored from an older
// copy. The copy looks valid, so only a peer that saw b earlier can detect this.
func TestDecideOlderCopy(t *testing.T) {
	at := func(lsn wal.LSN) wal.Position { return wal.Position{Epoch: 1, LSN: lsn, Hash: wal.Hash(lsn)} }
	// The holder a is gone, k = 1 of b and c, which both answer: both count.
	situation := func(by ObservedPosition, from string) DecisionInput {
		s := oneEpoch{n: 3, k: 1, acked: 0, answers: 6}.decisionInput(2, true)
		for i := range s.Answers {
			if s.Answers[i].Reachable {
				s.Answers[i].Incarnation = "of " + s.Answers[i].Node
			}
			if s.Answers[i].Node == from {
				s.Answers[i].Seen = map[string]ObservedPosition{"b": by}
			}
		}
		return s
	}
	for _, c := range []struct {
		name    string
		by      ObservedPosition
		from    string
		allowed bool
	}{
		{"seen ahead", ObservedPosition{"of b", at(2)}, "c", false},
		{"seen in a later epoch", ObservedPosition{"of b", wal.Position{Epoch: 2, LSN: 1}}, "c", false},
		{"seen where it is", ObservedPosition{"of b", at(1)}, "c", true},
		{"seen behind, in an older epoch", ObservedPosition{"of b", wal.Position{LSN: 9}}, "c", true},
		{"another incarnation was seen", ObservedPosition{"of b before", at(2)}, "c", true},
		{"by its own word", ObservedPosition{"of b", at(2)}, "b", true},
	} {
		s := situation(c.by, c.from)
		if p := Decide(s); p.Allowed != c.allowed || !c.allowed && !strings.Contains(strings.Join(p.Missing, " "), "older copy") {
			t.Errorf("%s: allowed %v, want %v: %q, %q", c.name, p.Allowed, c.allowed, p.Reasons, p.Missing)
		}
		if p := (rule{countRolledBack: true}).decide(s); !p.Allowed {
			t.Errorf("%s, without the clause: %q", c.name, p.Reasons)
		}
	}
	// A suffix that b has quarantined explains observed positions only up to its end.
	for end, allowed := range map[wal.LSN]bool{1: false, 2: true, 3: true} {
		s := situation(ObservedPosition{"of b", at(2)}, "c")
		for i := range s.Answers {
			if s.Answers[i].Node == "b" {
				s.Answers[i].SetAside = at(end)
			}
		}
		if p := Decide(s); p.Allowed != allowed {
			t.Errorf("set aside up to %d: allowed %v, want %v: %q", end, p.Allowed, allowed, p.Reasons)
		}
	}
	// A rolled-back log that is in doubt does not count either, even if all nodes respond.
	s := oneEpoch{n: 3, k: 1, answers: 7}.decisionInput(2, true)
	for i, a := range s.Answers {
		s.Answers[i].Voter, s.Answers[i].Doubt = false, true
		if a.Node != "b" {
			s.Answers[i].Seen = map[string]ObservedPosition{"b": {"", at(7)}, "a": {"", at(7)}, "c": {"", at(7)}}
		}
	}
	if p := Decide(s); p.Allowed {
		t.Errorf("logs in doubt that were seen ahead count: %+v", p)
	}
}

// With Shrink, k is lowered for members that are blank, do not count or are far behind. In the
// fence phase the sync set is already recorded.
func TestDecideShrinks(t *testing.T) {
	for _, c := range []struct {
		name   string
		change func(b *Answer)
		want   int
	}{
		{"near", func(*Answer) {}, 1},
		{"blank", func(b *Answer) { *b = Answer{Node: "b", Reachable: true, Blank: true} }, 0},
		{"no voter", func(b *Answer) { b.Voter = false }, 0},
		{"far behind", func(b *Answer) { b.Position.LSN = 1 }, 0},
		{"silent", func(b *Answer) { *b = Answer{Node: "b"} }, 0},
	} {
		s := oneEpoch{n: 2, k: 0, answers: 3}.decisionInput(0, true)
		s.Next.K, s.Shrink = 1, true
		for i := range s.Answers {
			s.Answers[i].Position.LSN += 2 * maxCandidateLag
		}
		c.change(&s.Answers[1])
		if p := Decide(s); !p.Allowed || p.Next.K != c.want {
			t.Errorf("%s: allowed %t, sync %s, want k=%d: %q", c.name, p.Allowed, p.Next, c.want, p.Reasons)
		}
		s.Fenced = 2
		for i := range s.Answers {
			s.Answers[i].Epoch, s.Answers[i].Holder = 2, "a"
		}
		if p := Decide(s); p.Next.K != 1 {
			t.Errorf("%s: k=%d after the token was taken with 1", c.name, p.Next.K)
		}
	}
}

// If the nodes have data, an empty shared token store was wiped or replaced and may have missed a
// promotion. The last holder alone then does not suffice.
func TestDecideEmptiedStore(t *testing.T) {
	s := oneEpoch{n: 3, k: 1, answers: 1}.decisionInput(0, true)
	if p := Decide(s); !p.Allowed {
		t.Fatalf("the holder is refused: %q", p.Reasons)
	}
	s.Token = Record{}
	if p := Decide(s); p.Allowed {
		t.Fatal("the holder alone is promoted, whoever may have been since")
	}
}

// R16: an automatic failover is refused if the active responds after all. A manual promotion is
// not, and an active of an older epoch is ignored.
func TestDecideVacant(t *testing.T) {
	for _, c := range []struct {
		name          string
		role          Role
		older, vacant bool
		allowed       bool
	}{
		{"a person asks", RoleActive, false, false, true},
		{"the active answers", RoleActive, false, true, false},
		{"it answers, and serves no more", RoleStandby, false, true, true},
		{"one of an older epoch answers", RoleActive, true, true, true},
	} {
		s := oneEpoch{n: 3, k: 1, acked: 0, answers: 7}.decisionInput(1, true)
		s.Vacant = c.vacant
		for i := range s.Answers {
			if s.Answers[i].Node == "a" {
				s.Answers[i].Role = c.role
				if c.older {
					s.Answers[i].Epoch--
				}
			}
		}
		if p := Decide(s); p.Allowed != c.allowed {
			t.Errorf("%s: allowed %v, want %v: %q", c.name, p.Allowed, c.allowed, p.Reasons)
		}
	}
}
