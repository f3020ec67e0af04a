// Package backend defines the interface between Redis sessions and the group that they serve: read
// views, a sequencer that orders writes, and the group's status. Package group implements it.
//
// [WaitTable] and [WatchTable] are helpers for the sequencer. They track the commands that are
// blocked on a key and the transactions that watch one.
package backend
