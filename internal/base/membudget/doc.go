// Package membudget divides the memory of a process, and makes clients wait for it (R29).
//
//	┌─────────┬─────────────────────┬──────────────────────────────────────────────┐
//	│ reserve │ caches of all groups│ working memory: connections, input, output,  │
//	│         │ with their memtables│ records, scripts and quotas                  │
//	└─────────┴─────────────────────┴──────────────────────────────────────────────┘
//
// The package allocates nothing. Each consumer, such as a connection, opens an [Account], and keeps
// a [Charge] for each thing that it holds. What happens depends on the use of the working memory:
//
//   - Up to half of what the connections themselves leave, every charge is granted.
//   - Above that, the budget is under pressure. One account at a time has the turn to grow, and the
//     others wait. Requests that are half received therefore cannot take all memory from each
//     other. Small charges share a sixteenth of the working memory without a turn.
//   - Nothing is granted above seven eighths. The rest is for small commands, which never ask, for
//     a [Need.Answer], and for one waiter at a time if waiters block each other. If that does not
//     suffice, one of them is refused at once.
//   - If memory that could not be refused exceeds the whole, or a waiter has waited for five
//     seconds, the largest accounts that have stalled are evicted. A waiter that would itself be
//     the largest evicts nobody. After ten seconds, so is a larger account that reads but has run
//     ahead of backpressure. Each wait ends after fifteen seconds.
//
// At any level, a request waits if the other input leaves no room for its [Need.Later], or for
// answers (see [Need.Forwarded]). One pure function, decide, makes these decisions.
//
// A charge that stays within the same multiple of [Unit] touches no shared memory. A nil Budget, a
// nil Account and a zero Charge are valid, and have no limit.
package membudget
