// Package torture injects faults into real repld processes and checks that no acknowledged write is
// lost. It works inside one directory and uses whichever fault-injection tools the machine has.
// Operators run it with `replctl torture`; see docs/operating/verify.md.
//
// # Structure of a run
//
// [Run] executes the scenarios in order. A scenario starts a cluster, usually of three nodes, and
// clients that record what they write and read (package history). It injects one fault per round
// until its share of the time budget is used, checks the results, and adds a row to the report.
//
// Each scenario is defined in a scenario_NAME.go file and lists the rows of test/FAULTS.md that it
// covers. A scenario that the machine cannot run is reported as skipped, with the reason, and its
// rows do not count as covered.
//
// # Checks at the end of a scenario
//
//   - R1: every acked write is present, and is in the log that all nodes share.
//   - R2: all logs form one history. Every acked LSN is in an epoch of the node that acked it, and
//     no LSN was acked twice.
//   - R7: transaction replies match a replay of the log up to their LSN.
//   - R13: no refused write is present. A write with an unknown outcome may or may not be.
//   - Single-key operations are linearizable.
//   - All nodes rejoin automatically, and `verify` finds that their digests match.
//   - All nodes shut down cleanly.
//
// # Effects on the machine
//
// A run signals only the processes that it started. It creates files in its directory and sockets
// in a temporary directory. As root, it also creates loop devices, mounts under its directory, and
// uniquely named network namespaces. It cleans these up unless it is killed.
//
// # Black-box scenarios
//
// The serial scenarios judge only what clients observe. They have their own cluster and rounds
// (serial_*.go), network (package peernet), clients (package workload) and checker (package
// serial). The scenarios agents and disk-loss use the same clients and checker.
package torture
