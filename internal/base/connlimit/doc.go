// Package connlimit prevents unauthenticated connections from exhausting file descriptors.
//
// Each listener has a [Limiter]. A connection starts as unauthenticated and becomes authenticated
// after a login or a TLS client certificate. When the limiter is full, a new connection waits. The
// limiter evicts the oldest unauthenticated connection of the host that has the most, once that has
// been idle for a grace period. If descriptors or memory are missing, that may be a connection of
// another limiter of the process. It also evicts connections that do not authenticate in time.
//
// [LogLimiter] logs a repeated message once per interval, with a count. [AuthThrottle] increasingly
// delays the replies to wrong passwords.
//
// # Guarantees
//
//   - A Limiter admits at most Max connections. Together, the limiters of a process stay within
//     their [FDBudget], which leaves descriptors for the log, the state and the peers.
//   - An authenticated connection is never evicted. A flood from one host evicts its own
//     connections, oldest first, and not those of other hosts.
//   - In a burst of connections that each authenticate within the grace period, none is evicted.
//   - Any number of silent connections delay a valid one by at most two grace periods, plus the
//     time to accept and close them.
//   - The descriptors reserved for a kind of listener are available regardless of other load.
//
// # Assumptions
//
// The owner of an evicted connection promptly notices that it is closed, and calls
// [Limiter.Release].
package connlimit
