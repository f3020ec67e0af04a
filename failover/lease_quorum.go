package failover

// LeaseQuorum lists the nodes whose support the active needs before it reveals state (R14). Each of
// its sets must be met. Every promotion fences a node of any such quorum; see [Lease]. An empty
// quorum needs no support.
type LeaseQuorum []requiredSet

// requiredSet is met by any need of its nodes.
type requiredSet struct {
	nodes []string
	need  int
}

func (q LeaseQuorum) with(nodes []string, need int) LeaseQuorum {
	if need <= 0 {
		return q
	}
	return append(q, requiredSet{nodes, need})
}

// reachedBy returns the highest value that all nodes of some quorum have reached, or 0 if too few
// have any. It returns unlimited if the quorum is empty.
func reachedBy[T ~int64 | ~uint64](q LeaseQuorum, values map[string]T, unlimited T) T {
	result := unlimited
	for _, set := range q {
		var best T
		for _, candidate := range set.nodes {
			value, reached := values[candidate], 0
			for _, node := range set.nodes {
				if values[node] >= value {
					reached++
				}
			}
			if reached >= set.need {
				best = max(best, value)
			}
		}
		result = min(result, best)
	}
	return result
}
