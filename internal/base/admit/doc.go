// Package admit keeps those who have not shown who they are from taking what others need. Every listener of a process has a Gate.
//
//	accept ──► Enter: a stranger ──► Known: logged in, showed a certificate ──► Leave
//	               │ too many inside: the oldest stranger of the host that has the most is turned out
//	               └ no login in time: turned out
//
// # Guarantees
//
//   - At most Max connections are inside, and of all gates of a process no more than Files allows: what the log, the state and the peers need is left over.
//   - Who is known is never turned out. A flood costs its own connections, the oldest first, and not the one of somebody from another host.
//   - The places that a gate keeps are there whatever happens at the others.
//   - Notes say what one source does again and again once in an interval, with a count; Guesses answer who guesses passwords ever later.
//
// # Assumptions
//
// Whoever is turned out leaves soon: its owner notices that the connection is closed and calls Leave.
package admit
