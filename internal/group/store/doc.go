// Package store is the log and the state of one group on this disk, kept fitting together: the state always lies on the log's history, and the log reaches back to it.
//
//	DATA/groups/GROUP/wal/            the log's segments
//	                  state/          what the log made, in Pebble
//	                  state.new/      a snapshot that is to replace both, complete
//	                  state.back/     a state of this log's history that is to replace the present one, complete; state.back.* while it is made
//	                  state.damaged/  one that was found damaged, until there is a sound one
//	                  state.suspect   why the state is to be checked at the next start
//	                  incoming/       files of a snapshot as they come
//	                  ring/           checkpoints that this node keeps for itself
//	                  checkpoints/    those that are handed out
//	                  diverged/       records that the history does not have any more (R9)
//
// Each replacement is complete under its last name before what it replaces goes, so a start after a crash finishes or forgets it. What cannot be trusted any more ends the node (R10).
//
// One goroutine applies what is committed (Store.Apply, R7). Install, Replace, PutBack, Rewind, SetAside, EndAt and Trim keep out of its way and of each other's by three locks, whose order is at Store.
package store
