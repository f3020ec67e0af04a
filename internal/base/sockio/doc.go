// Package sockio reads and writes sockets that do not block without telling Go's scheduler of the system calls.
//
// Told of a call, the scheduler wakes its monitor, which looks every 20 µs whether the call lasts, and sleeps again when all is idle. Between the flushes of a disk a node is idle several times for
// every write that it answers: that monitor and its timers took up to a third of a node's processor time with few clients. Calls that return at once need no monitor (docs/decisions/speed.md).
package sockio
