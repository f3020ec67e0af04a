// Package diskhealth measures whether a node can persist, and how fast (R34). Data nodes and
// witnesses report the result in their [failover.Condition], whose rules judge it.
//
// The sync time is that of the log. A witness has no log and an idle node does not sync it, so the
// periodic save of the peers' positions serves as a probe.
package diskhealth
