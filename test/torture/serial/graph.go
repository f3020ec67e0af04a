package serial

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// dependency is the reason why one transaction must precede another.
type dependency string

const (
	writeWrite    dependency = "write-write"
	writeRead     dependency = "write-read"
	readWrite     dependency = "read-write"
	realTime      dependency = "real time"
	pipelineOrder dependency = "pipeline"
)

const noVertex = -1

type edge struct {
	from, to int
	reason   dependency
	key      string // empty for realTime and pipelineOrder
}

// graph is the dependency graph. Vertex i is history[i]; higher vertices are auxiliary.
type graph struct {
	history []Txn
	out     [][]edge
}

func newGraph(history []Txn) *graph {
	return &graph{history: history, out: make([][]edge, len(history))}
}

func (g *graph) addVertex() int {
	g.out = append(g.out, nil)
	return len(g.out) - 1
}

func (g *graph) add(e edge) {
	if e.from != e.to {
		g.out[e.from] = append(g.out[e.from], e)
	}
}

// addPipelineOrder orders each transaction after the last committed one before it in its pipeline.
func (g *graph) addPipelineOrder() {
	last := map[int]int{}
	for i, t := range g.history {
		if previous, ok := last[t.Pipeline]; ok {
			g.add(edge{from: previous, to: i, reason: pipelineOrder})
		}
		if t.Pipeline != 0 && t.Outcome == Committed {
			last[t.Pipeline] = i
		}
	}
}

// addRealTimeOrder orders each committed transaction before all that started after its end. The
// paths lead through a chain with one vertex for each start time, which keeps the graph linear.
func (g *graph) addRealTimeOrder() {
	starts := make([]time.Duration, len(g.history))
	for i, t := range g.history {
		starts[i] = t.Start
	}
	slices.Sort(starts)
	starts = slices.Compact(starts)
	chain := len(g.out)
	for range starts {
		if v := g.addVertex(); v > chain {
			g.add(edge{from: v - 1, to: v, reason: realTime})
		}
	}
	for i, t := range g.history {
		if own, _ := slices.BinarySearch(starts, t.Start); !t.Stale {
			g.add(edge{from: chain + own, to: i, reason: realTime})
		}
		next, _ := slices.BinarySearch(starts, t.End+1)
		if t.Outcome == Committed && next < len(starts) {
			g.add(edge{from: i, to: chain + next, reason: realTime})
		}
	}
}

// findCycle returns the edges of a cycle, or nil. It is a depth-first search.
func (g *graph) findCycle() []edge {
	followed := make([]int, len(g.out)) // number of edges, by vertex
	onPath := make([]bool, len(g.out))
	for root := range g.out {
		for path := []int{root}; len(path) > 0; {
			v := path[len(path)-1]
			if followed[v] == len(g.out[v]) {
				onPath[v], path = false, path[:len(path)-1]
				continue
			}
			onPath[v] = true
			next := g.out[v][followed[v]].to
			followed[v]++
			if onPath[next] {
				return g.shortestCycle(next)
			}
			path = append(path, next)
		}
	}
	return nil
}

// shortestCycle returns a shortest cycle through start, or nil. It is a breadth-first search.
func (g *graph) shortestCycle(start int) []edge {
	reachedBy := map[int]edge{}
	for queue := []int{start}; len(queue) > 0; queue = queue[1:] {
		for _, e := range g.out[queue[0]] {
			if e.to == start {
				cycle := []edge{e}
				for e.from != start {
					e = reachedBy[e.from]
					cycle = append(cycle, e)
				}
				slices.Reverse(cycle)
				return cycle
			}
			if _, ok := reachedBy[e.to]; !ok {
				reachedBy[e.to] = e
				queue = append(queue, e.to)
			}
		}
	}
	return nil
}

// describe lists the transactions of a cycle, each with the reason why it precedes the next.
func (g *graph) describe(cycle []edge) string {
	var b strings.Builder
	for _, e := range cycle {
		if e.from >= len(g.history) {
			continue
		}
		reason := string(e.reason)
		if e.key != "" {
			reason += " on " + e.key
		}
		fmt.Fprintf(&b, "\n  %v precedes (%s)", g.history[e.from], reason)
	}
	return b.String() + " the first"
}
