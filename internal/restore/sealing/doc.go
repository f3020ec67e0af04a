// Package sealing runs a node's part in the restores of a shard: it seals the group for any
// coordinator, and coordinates the restores whose copy is on this node. Package rules has
// the protocol and its rules.
//
// The calls use the connections of the slot directory. Each is a POST with JSON below
// /restore/GROUP/:
//
//	ask       describe the group; with a seal, close it first
//	outcome   say whether an attempt has finished
//	frames    send the frames of a sealed log after a position, as they are stored
//
// A node sends the response's header at once, so that a slow disk is not taken for silence.
package sealing
