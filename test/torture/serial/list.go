package serial

import "slices"

// checkList checks the replies for one list and adds its dependencies to the graph.
func (c *checker) checkList(key string, accesses []access) {
	vs := c.committedVersions(accesses)
	reads := slices.DeleteFunc(slices.Clone(accesses), func(a access) bool {
		return a.Verb != Read || !a.committed()
	})
	if len(reads) == 0 {
		c.graph.addVersionOrder(key, vs)
		return
	}
	if fresh := slices.DeleteFunc(slices.Clone(reads), func(a access) bool { return a.txn.Stale }); len(fresh) > 0 {
		c.checkAppendsSurvive(accesses, slices.MaxFunc(fresh, byStart))
	}

	longest := slices.MaxFunc(reads, func(a, b access) int { return len(a.Values) - len(b.Values) })
	for _, r := range reads {
		if !slices.Equal(r.Values, longest.Values[:len(r.Values)]) {
			c.report(Divergence, "%v and %v read different contents of %s", r.txn, longest.txn, key)
			break
		}
	}
	seen := c.identifyWriters(vs, longest, byValue(accesses, Append))
	c.graph.addVersionOrder(key, vs)

	// An unknown append that was never read can only follow the longest read. This edge closes a
	// cycle if only a part of its transaction took effect.
	for _, a := range accesses {
		if a.Verb == Append && a.txn.Outcome == Unknown && !seen[a.Value] {
			c.graph.addOverwrite(key, vs[len(longest.Values)], a.vertex)
		}
	}
}

// identifyWriters records the writer of each value of a read, and returns the set of the values.
func (c *checker) identifyWriters(vs versions, read access, appends map[int]access) map[int]bool {
	seen := map[int]bool{}
	for i, value := range read.Values {
		if !c.checkOrigin(value, read, appends) {
			continue
		}
		switch a := appends[value]; {
		case seen[value]:
			c.report(Duplicate, "%s contains %d twice, appended by %v", read.Key, value, a.txn)
		case a.committed() && a.N != i+1:
			c.report(Divergence, "%v read %d of %v at position %d", read.txn, value, a.txn, i+1)
		default:
			c.setWriter(vs, i+1, a)
		}
		seen[value] = true
	}
	return seen
}

// checkAppendsSurvive reports the appends that were acknowledged before the last read and that it
// lacks (R1).
func (c *checker) checkAppendsSurvive(accesses []access, last access) {
	present := setOf(last.Values)
	for _, a := range accesses {
		if a.Verb == Append && a.committed() && a.txn.End < last.txn.Start && !present[a.Value] {
			c.report(LostWrite, "%d of %v is missing from %v", a.Value, a.txn, last.txn)
		}
	}
}
