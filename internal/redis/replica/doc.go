// Package replica lets a Redis or Valkey, or a tool that speaks as its replica does, follow the state of this node (PSYNC).
//
// The log holds effects on rows, and a replica wants commands on keys. So a replica is led from one pinned state to the next: the log between the two only says what was touched, and the states
// say what it held and holds.
//
//	file of state 0 ─► MULTI step 0→1 EXEC ─► MULTI step 1→2 EXEC ─► …
//
// # Guarantees
//
//   - A replica holds a committed state at every moment: no record in part, and none that is not committed. It need not pass through each.
//   - No write waits for a replica, and no log is kept for it. A slow one gets longer steps, until the names of what it lacks take behindBytes: then its link ends.
//   - Each link is a history of its own, and begins with a file. So a replica never joins two histories, whatever became of the node in between.
//   - A link ends when the node serves no reads, so that it does not hold up the replacement of a state.
//
// Times to live of single fields follow behind the file or the step, outside of it: a Redis before 7.4 would refuse the whole for their sake. It logs that it does not know the command, and is
// sent HDEL when the time has come. The rare stream that no file can hold for all servers (rdb.Disputed) follows behind the file, too.
package replica
