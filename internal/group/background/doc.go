// Package background runs the jobs that the active does besides serving clients, such as expiry,
// eviction and conversion (R27).
//
// A job works in steps of at most one bounded record. The [Scheduler] runs one step at a time:
//
//   - The job that has used the least time goes next, so none starves another. A job that fails
//     waits for a later tick.
//   - Each step reports the job's pressure: how far its backlog has grown, where 1 is all that it
//     may. At 0, clients get three quarters of the sequencer's time. As it rises, the steps grow,
//     the pauses end, and the job gets more turns than the others. Above 1, each write of a client
//     is delayed, so the backlog stops growing.
//
// A backlog that is large but does not grow, such as many keys that expire at once, causes no
// pressure. It raises an alarm if it lasts too long.
package background
