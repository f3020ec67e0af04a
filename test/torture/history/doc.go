// Package history records what concurrent clients observe and checks it for consistency afterwards.
// The torture tests and the tests with real nodes share these checks, and can take their commands
// from [Shapes] (collection types) and [Queues].
//
//   - [Ledger] tracks keys that are written once. Acked writes must be present (R1) and refused
//     writes absent (R13).
//   - [Elements] does the same for collection elements. None may be duplicated, and lists and
//     streams must keep their order. Jobs are elements too: each acked job must run once.
//   - [Registers] uses porcupine to check that the operations of many clients on each of a few keys
//     are linearizable.
//   - [Order] replays each transaction and multi-key command at its LSN and compares all replies
//     and effects with the log (R7). LSN order must agree with real time.
//   - [Tenures] checks that no two actives committed at the same time (R2). Each acked write must
//     be in an epoch of the node that acked it, and must not have started after a newer epoch acked
//     a write.
//   - [MergeLogs] checks that all logs form one history, with one hash per LSN and epochs that
//     never decrease (R2).
//
// # Outcomes
//
// A successful command is OK. A command is Refused if its error code guarantees that nothing was
// written. Anything else (-UNKNOWN, a broken connection, a timeout) is Unknown: the command may
// take effect at any time after it was sent, or never.
//
// # Limits
//
// Porcupine's run time grows with the number of overlapping operations on a key. Use at most 8
// clients per key, and switch keys after a few hundred operations. A key that times out is reported
// as undecided, never as correct.
package history
