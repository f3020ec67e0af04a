package serial

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
)

// Kind classifies an anomaly.
type Kind string

// The kinds of anomaly.
const (
	LostWrite      Kind = "lost write"               // an acknowledged write is missing at the end
	Duplicate      Kind = "duplicate"                // a write or a delivery happened twice
	RefusedWrite   Kind = "refused write is visible" // R13
	Unwritten      Kind = "value was not written"    // no request explains a value
	Divergence     Kind = "divergent versions"       // two replies disagree about one version
	Internal       Kind = "inconsistent transaction" // the replies within one transaction disagree
	Cycle          Kind = "dependency cycle"
	OutOfOrder     Kind = "job out of order"
	TakenForNobody Kind = "job taken for a client that had left" // R25
)

// Anomaly is one violation, with the transactions that prove it.
type Anomaly struct {
	Kind   Kind
	Detail string
}

// String describes the anomaly.
func (a Anomaly) String() string { return string(a.Kind) + ": " + a.Detail }

// access is an operation together with its transaction.
type access struct {
	Op
	txn    *Txn
	vertex int // of txn in the graph, which is also its index in the history
}

func (a access) committed() bool { return a.txn.Outcome == Committed }

type checker struct {
	graph     *graph
	anomalies []Anomaly
}

func (c *checker) report(kind Kind, format string, args ...any) {
	c.anomalies = append(c.anomalies, Anomaly{kind, fmt.Sprintf(format, args...)})
}

// Check returns the anomalies of a history, with at most one cycle. Each key must be used as only
// one of list, counter and queue. The cost is O(n log n) in the size of the history.
func Check(history []Txn) []Anomaly {
	c := &checker{graph: newGraph(history)}
	byKey := map[string][]access{}
	for i := range history {
		for _, op := range history[i].Ops {
			byKey[op.Key] = append(byKey[op.Key], access{op, &history[i], i})
		}
	}
	for _, key := range slices.Sorted(maps.Keys(byKey)) {
		switch accesses := byKey[key]; accesses[0].Verb {
		case Append, Read:
			c.checkList(key, accesses)
		case Increment, Get:
			c.checkCounter(key, accesses)
		default:
			c.checkQueue(key, accesses)
		}
	}
	c.graph.addPipelineOrder()
	c.graph.addRealTimeOrder()
	if cycle := c.graph.findCycle(); cycle != nil {
		c.report(Cycle, "%s", c.graph.describe(cycle))
	}
	return c.anomalies
}

// byValue indexes the operations with one verb by their argument.
func byValue(accesses []access, verb Verb) map[int]access {
	index := map[int]access{}
	for _, a := range accesses {
		if a.Verb == verb {
			index[a.Value] = a
		}
	}
	return index
}

// checkOrigin reports whether one of writes explains a value that reader received.
func (c *checker) checkOrigin(value int, reader access, writes map[int]access) bool {
	switch w, ok := writes[value]; {
	case !ok || w.txn.Start > reader.txn.End:
		c.report(Unwritten, "%v received %d from %s", reader.txn, value, reader.Key)
	case w.txn.Outcome == Refused:
		c.report(RefusedWrite, "%v received %d of %v", reader.txn, value, w.txn)
	default:
		return true
	}
	return false
}

func byStart(a, b access) int { return cmp.Compare(a.txn.Start, b.txn.Start) }

func setOf(values []int) map[int]bool {
	set := make(map[int]bool, len(values))
	for _, v := range values {
		set[v] = true
	}
	return set
}
