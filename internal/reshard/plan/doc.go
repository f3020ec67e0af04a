// Package plan prepares a reshard. [Discover] finds the groups of the old cluster, and [Assess]
// decides from the states of all groups whether the new cluster can copy them, and how long that
// takes.
//
// Neither changes anything. The states may be outdated by the time that the reshard starts, so each
// group checks its own preconditions again in the record with which it joins.
package plan
