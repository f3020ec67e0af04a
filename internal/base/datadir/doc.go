// Package datadir defines the layout of a node's data directory, records which node owns it, and
// locks it so that only one process uses it.
//
//	DATA/LOCK             held by the process that uses the directory
//	DATA/identity         cluster, node and incarnation (Identity)
//	DATA/reserve          reserved space, released when the disk is nearly full
//	DATA/events/          the node's journal (package events)
//	DATA/groups/GROUP/    epoch file, token, log and state of a group (package store)
//	DATA/drill/           the forked copy that a running drill uses
//	DATA/restoring/       an unfinished restore; the node does not start while it exists
//	DATA/restoring.new/   the copy that a restore is building; nodes ignore it
//	DATA/group-GROUP/     the complete data directory of a non-default group
package datadir

// Names of entries in the data directory.
const (
	Reserve        = "reserve"
	Events         = "events"
	Groups         = "groups"
	Drill          = "drill"
	Restoring      = "restoring"
	Staging        = "restoring.new"
	GroupDirPrefix = "group-" // followed by the group's name
)

// DefaultGroup is the name of the group that uses the data directory of its node as its own.
const DefaultGroup = "default"
