package serial

import (
	"slices"
	"time"
)

// checkCounter checks the replies for one counter and adds its dependencies to the graph. A value
// that is too low appears as a cycle, or as two writers of one version.
func (c *checker) checkCounter(key string, accesses []access) {
	c.graph.addVersionOrder(key, c.committedVersions(accesses))

	var starts []time.Duration // of the increments that may have taken effect
	for _, a := range accesses {
		if a.Verb == Increment && a.txn.Outcome != Refused {
			starts = append(starts, a.txn.Start)
		}
	}
	slices.Sort(starts)
	for _, a := range accesses {
		if sent, _ := slices.BinarySearch(starts, a.txn.End+1); a.committed() && a.N > sent {
			c.report(Duplicate, "%s is %d after at most %d increments: %v", key, a.N, sent, a.txn)
			return
		}
	}
}
