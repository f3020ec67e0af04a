// Package invariant checks the safety rules of a whole cluster. The deterministic simulation, the
// tests with real nodes and the torture tests report events to a [Checker], which keeps the first
// violation.
//
// # Rules
//
//   - R1: every acked write is committed, and every new active has all committed records.
//   - R2: each epoch has one committer, no lower epoch commits after a higher one, and each (epoch,
//     LSN) has one record.
//   - R3: a restart never forgets an epoch under which the node has responded.
//   - R5: a new epoch's log continues the committed history.
//   - R7: only committed records are applied, in LSN order and without gaps.
//   - R9: a record removed from a log is committed elsewhere or quarantined, even if data loss was
//     allowed. Committed records are never truncated.
//   - R11: a wiped node does not count until it has everything that was committed when it was
//     wiped.
//
// # Consent to data loss
//
// If an operator allows data loss, epoch e may start from a log that lacks committed records. The
// checker then rewinds the committed history to that log and excuses the acks beyond it. Anything
// that nodes in lower epochs still commit, unaware of e, also counts as discarded. All other checks
// stay in effect.
//
// # Assumptions
//
// The caller reports each event when it happens, in a single order, before the event has any
// effect. A Checker is not safe for concurrent use.
package invariant
