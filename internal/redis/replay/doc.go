// Package replay turns records of the log into Redis commands, without access to any state.
//
// Sent to a server that holds the state from before the first record, the commands produce the
// state after the last one. There are two exceptions, and the Report names both: flushes, which may
// be the mistake for which the records were discarded, and changes that the records do not fully
// describe. A key with such a change gets no command at all, so it never ends up with a part of its
// value.
package replay
