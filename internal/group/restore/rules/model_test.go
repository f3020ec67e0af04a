package rules

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"repld/failover"
	"repld/internal/operate/admin"
	"repld/test/support/testenv"
	"repld/wal"
)

// The model has three machines, each of which can coordinate a restore of the history old. Its
// archive ends at LSN 1. Two machines acknowledge a write of that history, and a coordinator alone
// one of its restored history. The group is a shard or not, and the request is from a running
// command or was left on a stopped node, before all writes.
const old = "OLD"

var names = [3]string{"a", "b", "c"}

type modelNode struct {
	oldEnd   wal.LSN // of its copy of old, or 0
	restored string  // the history that it has installed
	blank    string  // the history for which it has set its copies aside, unless it is a shard
	ledger   Ledger
	prepared string // the history for which it has prepared a state
	promised string // the same, if it had that state when the seal arrived
}

type modelWrite struct {
	history string
	lsn     wal.LSN
	holders [3]bool
}

type phase int

const (
	unused phase = iota
	built
	previewed
	sealing
	decided
	finished
)

type modelRestore struct {
	phase     phase
	facts     Facts
	answers   [3]Machine
	delivered [3]bool // the seal has arrived, possibly after the decision
	branch    admin.Branch
	successor *Successor
	refusal   error
}

func (r *modelRestore) seal() Seal {
	return Seal{Attempt: r.facts.Attempt, History: r.facts.History, Coordinator: r.facts.Coordinator}
}

// model is a value: no step modifies a slice in place.
type model struct {
	nodes    [3]modelNode
	restores [3]modelRestore
	writes   []modelWrite
	end      wal.LSN // of old
	wiped    bool
	kind
}

type kind struct{ unsharded, stopped bool }

var kinds = []kind{{}, {unsharded: true}, {stopped: true}, {unsharded: true, stopped: true}}

func (n modelNode) history() string {
	if n.oldEnd > 0 {
		return cmp.Or(n.restored, n.blank, old)
	}
	return cmp.Or(n.restored, n.blank)
}

func newModel(k kind) model {
	return model{kind: k, nodes: [3]modelNode{{oldEnd: 1}, {oldEnd: 1}, {oldEnd: 1}}, end: 1}
}

func (m *model) build(at int, history string, req admin.RestoreRequest) {
	req.Source = []string{old}
	req.OwnArchive = true
	facts := Facts{
		RestoreRequest: req, Coordinator: names[at], History: history, Stopped: m.stopped,
		Unsharded: m.unsharded, Configured: failover.Roster{{Name: "a"}, {Name: "b"}, {Name: "c"}},
		Alone: true,
	}
	m.restores[at] = modelRestore{phase: built, facts: facts}
	standby := &m.nodes[(at+1)%len(names)]
	standby.prepared = history
	standby.promised = ""
}

func (m *model) answer(i int) Machine {
	n := m.nodes[i]
	a := Answer{Scanned: true, Seals: n.ledger.Seals, Attempts: n.ledger.Attempts()}
	if n.oldEnd > 0 {
		a.Copies = []Copy{{History: old, HasData: true, End: wal.Position{Epoch: 1, LSN: n.oldEnd}}}
		consent := Consent{Age: time.Hour, Seen: map[string]wal.Position{old: {Epoch: 1, LSN: 1}}}
		a.Copies[0].Uncovered = !consent.Covers(a.Copies[0], a.Copies[0].End, time.Minute)
	}
	if n.blank != "" {
		a.Copies = append(a.Copies, Copy{History: n.blank})
	}
	if n.restored != "" {
		a.Copies = append(a.Copies, Copy{History: n.restored, HasData: true})
	}
	return Machine{Node: names[i], Contact: Answered, Answer: a}
}

// preview is step 1, while the machine silent cannot be reached.
func (m *model) preview(at, silent int) {
	r := &m.restores[at]
	f := r.facts
	f.Replaced = m.nodes[at].ledger.Replaced
	for i := range names {
		r.answers[i] = Machine{Node: names[i]}
		f.Machines = append(f.Machines, r.answers[i])
		if i != silent || i == at {
			f.Machines[i] = m.answer(i)
		}
	}
	b, err := Decide(f)
	r.facts.Previewed = b.Replaces
	r.phase, r.refusal = previewed, err
	if err != nil {
		r.phase = finished
	}
}

func (m *model) begin(at int) {
	r := &m.restores[at]
	r.phase = sealing
	r.facts.Attempt = "attempt of " + r.facts.History
	m.nodes[at].ledger = m.nodes[at].ledger.Begin(r.seal())
	m.deliver(at, at)
}

func (m *model) deliver(at, to int) {
	r := &m.restores[at]
	m.nodes[to].ledger = m.nodes[to].ledger.Seal(r.seal())
	if m.nodes[to].prepared == r.facts.History {
		m.nodes[to].promised = r.facts.History
	}
	r.delivered[to] = true
	r.answers[to] = m.answer(to)
}

// decide is steps 4 to 6. The best log may be unreadable.
func (m *model) decide(at int, readable bool) {
	r := &m.restores[at]
	f := r.facts
	f.Machines = r.answers[:]
	f.Replaced = m.nodes[at].ledger.Replaced
	f.End = wal.Position{Epoch: 1, LSN: 1}
	if _, best := f.BestLog(); readable && f.ToLSN == 0 && best.HasData {
		f.End = best.End
	}
	r.phase = decided
	if r.branch, r.refusal = Decide(f); r.refusal == nil {
		m.nodes[at].restored = f.History
		r.successor = f.Successor(r.branch)
	}
}

// finish is step 7, also after a crash.
func (m *model) finish(at int) {
	committed := Record{Replaces: m.restores[at].branch.Replaces, Successor: m.restores[at].successor}
	m.nodes[at].ledger = m.nodes[at].ledger.Finish(committed)
	m.restores[at].phase = finished
}

func (m *model) lift(i int, s Seal) {
	l := &m.nodes[i].ledger
	outcome := m.nodes[slices.Index(names[:], s.Coordinator)].ledger.Outcome(s.Attempt)
	if !outcome.Finished && s != l.Pending && slices.Contains(l.Replaced, s.History) {
		outcome = Outcome{Finished: true}
	}
	for _, peer := range m.nodes {
		known := peer.ledger.Outcome("")
		if m.unsharded && !outcome.Finished && s != l.Pending && known.Settles(s) {
			outcome = known
			outcome.Finished = true
		}
	}
	*l = l.Lift(s, outcome)
}

// reopen lets a member of a group that is not a shard ask a peer, and start blank if it has to.
func (m *model) reopen(i, peer int) {
	n := &m.nodes[i]
	if !m.unsharded || len(n.ledger.Seals) > 0 {
		return
	}
	n.ledger = n.ledger.Learn(n.history(), m.nodes[peer].ledger.Outcome(""))
	if next := n.ledger.Successor; next != nil {
		if n.ledger.Restarts(n.history()) {
			n.restored, n.blank = "", next.History
		}
		n.ledger.Adopted = true
	}
}

func (m *model) wipe(i int) {
	m.wiped = true
	m.nodes[i] = modelNode{}
	m.restores[i].phase = finished
	m.writes = slices.Clone(m.writes)
	for w := range m.writes {
		m.writes[w].holders[i] = false
	}
}

func (m *model) serves(i int, history string) bool {
	n := m.nodes[i]
	has := (history == old && n.oldEnd > 0) || (history != "" && n.restored == history)
	return has && len(n.ledger.Seals) == 0 && !slices.Contains(n.ledger.Replaced, history)
}

func (m *model) write(history string, nodes ...int) {
	w := modelWrite{history: history}
	if history == old {
		m.end++
		w.lsn = m.end
	}
	for _, i := range nodes {
		w.holders[i] = true
		m.nodes[i].oldEnd = max(m.nodes[i].oldEnd, w.lsn)
	}
	m.writes = append(slices.Clip(m.writes), w)
}

// steps returns all that can happen next.
func (m *model) steps(maxWrites int) (all []func(*model)) {
	add := func(possible bool, step func(*model)) {
		if possible {
			all = append(all, step)
		}
	}
	mayWrite := len(m.writes) < maxWrites
	for i, n := range m.nodes {
		r, next := &m.restores[i], (i+1)%len(names)
		add(mayWrite && m.serves(i, old) && m.serves(next, old), func(m *model) { m.write(old, i, next) })
		add(mayWrite && m.serves(i, n.restored), func(m *model) { m.write(n.restored, i) })
		add(!m.wiped && r.phase != built, func(m *model) { m.wipe(i) })
		add(m.unsharded, func(m *model) { m.reopen(i, next) })
		expires := n.prepared != "" && !n.ledger.KeepsPrepared(n.prepared, time.Minute, true)
		add(expires, func(m *model) { m.nodes[i].prepared = "" })
		add(r.phase == previewed, func(m *model) { m.begin(i) })
		add(r.phase == sealing, func(m *model) { m.decide(i, true) })
		add(r.phase == sealing, func(m *model) { m.decide(i, false) })
		add(r.phase == sealing || r.phase == decided, func(m *model) { m.finish(i) })
		for j := range names {
			add(r.phase == built, func(m *model) { m.preview(i, j) })
			add(r.facts.Attempt != "" && !r.delivered[j], func(m *model) { m.deliver(i, j) })
		}
		for _, s := range n.ledger.Seals {
			add(true, func(m *model) { m.lift(i, s) })
		}
	}
	return all
}

// check tests the invariant.
func (m *model) check() error {
	for _, r := range m.restores {
		b, req := r.branch, r.facts
		if err := m.checkPrepared(b.History); err != nil {
			return err
		}
		for _, w := range m.writes {
			kept := w.history == old && (w.lsn <= b.Fork || req.ToLSN != 0)
			kept = kept && !req.Stopped // any write voids that request
			discarded := w.history != old && req.NamedArchive && req.Force
			if !slices.Contains(b.Replaces, w.history) || kept || discarded {
				continue
			}
			for i, holds := range w.holders {
				givenUp := slices.Contains(req.GiveUp, names[i]) && slices.Contains(b.GivenUp, names[i])
				if holds && !givenUp {
					return fmt.Errorf("%+v loses %+v, which %s has", b, w, names[i])
				}
			}
		}
		for _, other := range m.restores {
			o := other.branch
			if slices.Contains(b.Replaces, o.History) && slices.Contains(o.Replaces, b.History) {
				return fmt.Errorf("%s and %s replace each other", b.History, o.History)
			}
		}
	}
	return nil
}

// checkPrepared requires that a full disk does not make a sealed member wait for a seeding (R35).
func (m *model) checkPrepared(committed string) error {
	for i, n := range m.nodes {
		next := n.ledger.Successor
		superseded := slices.Contains(n.ledger.Replaced, committed) || (next != nil && next.History != committed)
		if committed != "" && n.promised == committed && n.prepared == "" && !superseded {
			return fmt.Errorf("%s has deleted its state of %s", names[i], committed)
		}
	}
	return nil
}

// settle lets all attempts end, and all machines ask for their outcomes.
func (m *model) settle() {
	for i := range names {
		if m.nodes[i].ledger.Pending.Attempt != "" {
			m.finish(i)
		}
	}
	for i := range 2 * len(names) {
		for _, s := range m.nodes[i/2].ledger.Seals {
			m.lift(i/2, s)
		}
	}
}

// checkRemedies heals the network, and restores on c as the refusals say until that serves.
func (m model) checkRemedies() error {
	const at = 2
	m.stopped = false
	req := admin.RestoreRequest{Expected: []string{m.nodes[0].restored, m.nodes[1].restored}}
	for try := range 5 {
		m.settle()
		m.build(at, fmt.Sprint("LAST", try), req)
		r := &m.restores[at]
		if m.preview(at, at); r.refusal == nil {
			m.begin(at)
			m.deliver(at, 0)
			m.deliver(at, 1)
			m.decide(at, true)
			m.settle()
		}
		if r.refusal == nil {
			if slices.ContainsFunc(m.nodes[:], func(n modelNode) bool { return len(n.ledger.Seals) > 0 }) {
				return fmt.Errorf("a seal remains: %+v", m.nodes)
			}
			for i := range names {
				if m.reopen(i, i); m.unsharded && m.nodes[i].history() != r.branch.History {
					return fmt.Errorf("%s does not join %s: %+v", names[i], r.branch.History, m.nodes)
				}
			}
			return m.check()
		}
		remedy := r.refusal.(*admin.Error).Remedy
		req.Force = req.Force || strings.Contains(remedy, "--force")
		req.NamedArchive = req.NamedArchive || strings.Contains(remedy, "--generation")
		if _, nodes, found := strings.Cut(remedy, "--give-up "); found {
			req.GiveUp = strings.Split(nodes, ",")
		}
	}
	return fmt.Errorf("the remedies do not help: %w", m.restores[at].refusal)
}

var modelRequests = []admin.RestoreRequest{
	{},
	{GiveUp: []string{"c"}},
	{GiveUp: []string{"a", "b"}, Force: true},
	{GiveUp: []string{"a", "b", "c"}},
	{ToLSN: 1, Force: true},
}

// R31: all orders of one restore, a write, lost and late messages, a crash and a lost disk.
func TestEveryOrderOfOneRestore(t *testing.T) {
	for _, k := range kinds {
		t.Run(fmt.Sprintf("%+v", k), func(t *testing.T) { exploreOneRestore(t, k) })
	}
}

func exploreOneRestore(t *testing.T, k kind) {
	requests := modelRequests
	if k != (kind{}) && testing.Short() {
		requests = []admin.RestoreRequest{{ToLSN: 1, Force: true, GiveUp: []string{"c"}}}
	}
	for _, req := range requests {
		seen, commits := map[string]bool{}, 0
		var explore func(model)
		explore = func(m model) {
			r := m.restores[0]
			key := fmt.Sprint(m.writes, r.phase, r.delivered, r.branch.Fork)
			for _, n := range m.nodes {
				n.ledger.Successor = nil // Replaced tells whether there is one
				key += fmt.Sprint(n)
			}
			if r.phase == sealing {
				key += fmt.Sprint(r.answers)
			}
			if seen[key] {
				return
			}
			seen[key] = true
			if r.branch.History != "" {
				commits++
			}
			for _, err := range []error{m.check(), m.checkRemedies()} {
				if err != nil {
					t.Fatalf("%+v: %v\n%+v", req, err, m)
				}
			}
			for _, step := range m.steps(1) {
				next := m
				step(&next)
				explore(next)
			}
		}
		m := newModel(k)
		m.build(0, "A", req)
		if explore(m); commits == 0 {
			t.Errorf("%+v never commits in %d states", req, len(seen))
		}
	}
}

// R31: random orders of two restores. There are too many to try all.
func TestRivalRestores(t *testing.T) {
	both := 0
	for seed := range uint64(testenv.Size(1500, 8000)) {
		random := rand.New(rand.NewPCG(seed, 0))
		m := newModel(kind{unsharded: seed%2 == 1})
		m.wiped = random.IntN(2) == 0
		m.build(0, "A", modelRequests[random.IntN(len(modelRequests))])
		m.build(1, "B", modelRequests[2+random.IntN(2)]) // these can do without a
		for i := range 40 {
			if steps := m.steps(1 + i/6); len(steps) > 0 {
				steps[random.IntN(len(steps))](&m)
			}
			if err := m.check(); err != nil {
				t.Fatalf("seed %d: %v\n%+v", seed, err, m)
			}
		}
		if err := m.checkRemedies(); err != nil {
			t.Fatalf("seed %d: %v\n%+v", seed, err, m)
		}
		if m.restores[0].branch.History != "" && m.restores[1].branch.History != "" {
			both++
		}
	}
	if both == 0 {
		t.Error("in no run have both restores committed")
	}
}
