// Package alarms keeps the conditions that a person should know of: those of this node (Board), and those of the whole cluster, which one node tells (Watchman). Each is told when it begins and when it
// ends: in the journal, and so to the operator's hook.
package alarms
