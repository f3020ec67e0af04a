// Package datadir knows what lies below a node's data directory: whose it is, and that one process at a time uses it.
//
//	DATA/LOCK             held by the process that uses the directory
//	DATA/identity         cluster, node and incarnation (Identity)
//	DATA/reserve          room that is given back when the disk is nearly full
//	DATA/events/          the node's journal (package events)
//	DATA/groups/GROUP/    epoch file, token, log and state of a group (package store)
//	DATA/drill/           the fork of a drill, while it goes on
//	DATA/restoring/       a restore that was not finished: no node starts beside it
//	DATA/restoring.new/   the copy that a restore is building; nodes ignore it
//	DATA/group-GROUP/     the whole data directory of another group than the default one
package datadir

// Names below the data directory.
const (
	Reserve   = "reserve"
	Events    = "events"
	Groups    = "groups"
	Drill     = "drill"
	Restoring = "restoring"
	Staging   = "restoring.new"
	Other     = "group-" // and its name
)
