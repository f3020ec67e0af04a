//go:build integration

package serial

import (
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"
)

// model is a sequential database. It stores a counter as a list of that length.
type model map[string][]int

// apply returns the state after ops, and ops with their results. It does not change m.
func (m model) apply(ops []Op) (model, []Op) {
	m, ops = maps.Clone(m), slices.Clone(ops)
	for i, op := range ops {
		switch list := m[op.Key]; op.Verb {
		case Append, Increment, Push:
			m[op.Key] = append(slices.Clone(list), op.Value)
			ops[i].N = len(list) + 1
		case Get:
			ops[i].N = len(list)
		case Pop:
			n := min(1, len(list))
			ops[i].Values, m[op.Key] = list[:n], list[n:]
		default:
			ops[i].Values = list
		}
	}
	return m, ops
}

// randomOps returns the operations of transaction number txn.
func randomOps(rnd *rand.Rand, txn int, more ...Op) []Op {
	choices := append([]Op{add("x", 0, 0), add("y", 0, 0), read("x"), read("y"), incr(0), get(0)},
		more...)
	ops := make([]Op, 1+rnd.IntN(3))
	for i := range ops {
		ops[i] = choices[rnd.IntN(len(choices))]
		ops[i].Value = 3*txn + i
	}
	return ops
}

// A sequential execution has no anomaly, whichever replies are delayed or lost.
func TestSequentialExecutionsPass(t *testing.T) {
	for seed := range uint64(200) {
		rnd := rand.New(rand.NewPCG(seed, 0))
		state := model{}
		var history []Txn
		for i := range 100 {
			start, end := time.Duration(i-rnd.IntN(5)), time.Duration(i+rnd.IntN(5))
			ops := randomOps(rnd, i, push(0), pop())
			next, results := state.apply(ops)
			var txn Txn
			switch rnd.IntN(10) {
			case 0:
				txn = refused(start, end, ops...)
			case 1:
				txn = unknown(start, end, ops...)
			case 2: // executed after the client timed out
				txn, state = unknown(start-20, end-20, ops...), next
			default:
				txn, state = done(start, end, results...), next
			}
			txn.Pipeline = rnd.IntN(5)
			history = append(history, txn)
		}
		_, final := state.apply([]Op{read("x"), read("y"), get(0), backlog()})
		if got := Check(append(history, done(200, 201, final...))); len(got) > 0 {
			t.Fatalf("seed %d: %v", seed, got)
		}
	}
}

// hasSerialOrder tries every order of committed transactions that real time and pipelines allow.
func hasSerialOrder(state model, rest []Txn) bool {
	sameResult := func(a, b Op) bool { return a.N == b.N && slices.Equal(a.Values, b.Values) }
	for i, t := range rest {
		endedBefore := func(o Txn) bool { return o.End < t.Start }
		samePipeline := func(o Txn) bool { return o.Pipeline != 0 && o.Pipeline == t.Pipeline }
		if slices.ContainsFunc(rest, endedBefore) || slices.ContainsFunc(rest[:i], samePipeline) {
			continue
		}
		next, results := state.apply(t.Ops)
		if slices.EqualFunc(results, t.Ops, sameResult) &&
			hasSerialOrder(next, slices.Concat(rest[:i], rest[i+1:])) {
			return true
		}
	}
	return len(rest) == 0
}

// Check agrees with an exhaustive search on the histories of a database that sometimes executes on
// an old state, and that ignores the order of pipelines and real time.
func TestAgreesWithExhaustiveSearch(t *testing.T) {
	const runs = 3000
	valid := 0
	for seed := range uint64(runs) {
		rnd := rand.New(rand.NewPCG(seed, 1))
		states := []model{{}}
		history := make([]Txn, 5)
		for i, position := range rnd.Perm(len(history)) {
			base := states[i]
			if rnd.IntN(6) == 0 {
				base = states[rnd.IntN(i+1)]
			}
			next, results := base.apply(randomOps(rnd, i))
			states = append(states, next)
			start := time.Duration(i + rnd.IntN(5))
			history[position] = done(start, start+time.Duration(rnd.IntN(4)), results...)
			if rnd.IntN(4) == 0 {
				history[position].Pipeline = 1
			}
		}
		want := hasSerialOrder(model{}, history)
		if got := Check(history); (len(got) == 0) != want {
			t.Fatalf("seed %d: serial order exists: %t, anomalies: %v\n%v", seed, want, got, history)
		}
		if want {
			valid++
		}
	}
	if valid < runs/10 || valid > runs*9/10 {
		t.Errorf("%d of %d histories are valid, want at least a tenth of each kind", valid, runs)
	}
}
