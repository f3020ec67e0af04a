// Package sockio reads and writes non-blocking sockets with raw system calls, which bypass the Go
// scheduler.
//
// A normal system call wakes the runtime's monitor thread, which checks every 20 µs for blocked
// calls and sleeps again when the process is idle. Between disk flushes, a node becomes idle
// several times per write. With few clients, the monitor and its timers used up to a third of the
// node's CPU time. Calls that never block do not need it (internal/redis/DESIGN.md).
package sockio
