// Package sealing runs a node's part in the restores of a group: it seals the group for any
// coordinator, and coordinates the restores whose copy is on this node. Package rules has
// the protocol and its rules.
//
// The calls use the peer port, also while the group is closed: the connections of the slot
// directory for a shard, and otherwise a route of their own. Each is a POST with JSON below
// /restore/GROUP/:
//
//	ask       describe the group; with a seal, close it first
//	outcome   say whether an attempt has finished, and which histories are replaced
//	frames    send the frames of a log after a position, as they are stored
//	prepare   build the restored state on a future standby; the response has a line for each
//	          report of progress, and one for the result
//	state     send the files of the restored state, as a tar archive
//	discard   delete what prepare has built
//
// A node sends the response's header at once, so that a slow disk is not taken for silence. A call
// lasts as long as its response advances (R35).
package sealing
