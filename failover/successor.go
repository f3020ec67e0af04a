package failover

import (
	"cmp"
	"slices"
)

// Ranking is the rule that chooses among the nodes that can become the active. Elections,
// switchovers, drains, stops and forecasts all use it (R18). [Condition.CheckLead] says whether a
// node can be chosen at all.
type Ranking struct {
	PreferZone string   // nodes in this zone go first; "" prefers none
	Members    *Members // may be nil; knows of drains that heartbeats do not show
	// Service is that of the active. If it is nil, only [Beat.Limited] shows a lesser one.
	Service *Service
}

// Order returns nodes, best first. beatOf returns what is known of each.
//
// The first of these criteria that differs decides: hot rather than lagged, free disk space, the
// active's Service and not drained, a healthy application, a disk that is not slow, not being
// seeded or far behind, the preferred zone, higher priority, and name.
func (r Ranking) Order(nodes []string, beatOf func(node string) Beat) []string {
	var all []successor
	for _, n := range nodes {
		b := beatOf(n)
		b.Node = n
		all = append(all, r.successorOf(pollOf(b), b))
	}
	return orderSuccessors(all)
}

// successor holds what a [Ranking] compares.
type successor struct {
	Poll
	drained   bool
	seeding   bool
	elsewhere bool // it is outside the preferred zone
}

// successorOf returns the candidate that has sent p and b.
func (r Ranking) successorOf(p Poll, b Beat) successor {
	p.Limited = p.Limited || len(b.Service.Lacks(r.Service)) > 0
	elsewhere := r.PreferZone != "" && p.Zone != r.PreferZone
	return successor{Poll: p, drained: r.Members.IsDrained(b), seeding: b.Condition().Copy.Seeding, elsewhere: elsewhere}
}

func orderSuccessors(all []successor) (names []string) {
	farBehind := func(x successor) bool {
		return slices.ContainsFunc(all, func(y successor) bool {
			return compareFlaws(x, y) == 0 && x.LSN+maxCandidateLag < y.LSN
		})
	}
	compare := func(x, y successor) int {
		return cmp.Or(
			compareFlaws(x, y),
			falseFirst(x.seeding, y.seeding),
			falseFirst(farBehind(x), farBehind(y)),
			falseFirst(x.elsewhere, y.elsewhere),
			cmp.Compare(y.Priority, x.Priority),
			cmp.Compare(x.Candidate, y.Candidate),
		)
	}
	for _, s := range slices.SortedFunc(slices.Values(all), compare) {
		names = append(names, s.Candidate)
	}
	return names
}

func compareFlaws(x, y successor) int {
	return cmp.Or(
		falseFirst(x.Lagged, y.Lagged),
		falseFirst(x.Full, y.Full),
		falseFirst(x.Limited || x.drained, y.Limited || y.drained),
		falseFirst(x.Sick != "", y.Sick != ""),
		falseFirst(x.Slow, y.Slow),
	)
}

func falseFirst(x, y bool) int {
	switch {
	case x == y:
		return 0
	case x:
		return 1
	}
	return -1
}
