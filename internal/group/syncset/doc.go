// Package syncset changes the sync set of the epoch that this node holds, in the order of R6: tighten the commit rule, record the set, loosen.
//
// With policy "shrink", when a commit has waited for ShrinkAfter because too few members ack, the set is made smaller. A set that is smaller than configured, by that or by the word of a person,
// grows again when enough members are there. What is promised meanwhile is said in status, log and metrics.
package syncset
