// Package coresim is a deterministic cluster simulation. The production state machines make the
// decisions, and everything around them is a model driven by one seed. It uses one goroutine, no
// real clock and no I/O, so a seed reproduces a run exactly.
//
//	# A few seconds of runs, the mutants and a determinism check:
//	make test-integration PKG=./test/coresim
//	# 100,000 runs, and the mutants without their known seeds:
//	NIGHTLY=1 make test-integration PKG=./test/coresim
//	# One seed:
//	REPLD_SEED=17 make test-integration PKG=./test/coresim RUN='TestSeed$'
//
// A run starts with a fault phase, in which operators also promote, switch over and demote nodes,
// sometimes concurrently and sometimes allowing data loss. Then the faults stop, and the cluster
// must become healthy within a time limit, with an operator's help. Package invariant checks the
// whole run. TestOutages first leaves a fault on one node, and requires writes to resume without an
// operator if the others suffice (R30).
//
// # Production code under test
//
//   - failover.Machine and Decide: roles and the promotion rule, with the runner's timeouts in
//     ticks.
//   - failover.Fence and StateFile, on a modeled file that loses unsynced data, tears writes and
//     can lose power between any two operations.
//   - failover.Advance, on a modeled token store that is either shared or per node.
//   - replicate.CommitRule: what is committed, and how the sync set changes.
//   - replicate.Progress: where a standby's stream starts.
//   - failover.Detector: suspicion, elections, stepping down, switchover to a preferred node and
//     maintenance pauses (in half of the runs).
//   - failover.Lease and Promise: how long an active may serve reads, and what voters promise it
//     (R14; in the same half of the runs).
//   - failover.Confirmations: when a read is confirmed (R14; in some of the runs with rare faults).
//   - standbylease/rule: which reads a standby may answer, and who waits for its lease (R32; in
//     dedicated runs).
//
// # What is modeled
//
// These parts are modeled on the production code, as steps that can interleave:
//
//   - the runner and its jobs (runner.go) and the host of a promotion (host.go);
//   - the log writer, applier and sequencer (writer.go);
//   - both ends of a log stream (follow.go, rejoin.go, serve.go);
//   - sync set changes (syncset.go);
//   - gossip and the reaction to a higher epoch (proc.go);
//   - recovery of the log, state and epoch (node.go);
//   - heartbeats and votes (voter.go);
//   - the active's lease and the wait for older leases (lease.go).
//
// A log is a list of frames with a durable prefix. A state is a log position, and a snapshot is a
// position that arrives after a delay.
//
// The network delays, reorders, drops and duplicates calls. Streams stay in order, but each
// direction can break separately, and each end detects that separately. Links are cut in one or
// both directions. Processes crash at any step, pause, or fail a sync. One disk at a time is lost,
// corrupted at the end of the log, or restored from an older copy. In some runs a machine freezes
// together with its clocks, or a firewall makes a live node look dead (rare.go). Dedicated runs
// roll a machine back together with its memory (revert.go). There is no wall clock, because no
// decision depends on one (R19).
//
// # What is not modeled
//
// The model has no bytes on disk or on the wire, and therefore no corruption except at the end of a
// log (see the tests of package wal). It also omits the content of the state, witnesses, the
// heartbeat transport, expiry, digests, the retention policy, the pause guard, WAIT and client
// retries. The order of steps in internal/node is copied here manually, so tests with real nodes
// must show that the two agree.
//
// # Interpreting results
//
// Some runs fall outside the guarantees and are only counted in Stats: a promotion that counted a
// disk restored from an older copy (Excused), a cluster that can continue only by allowing data
// loss although nothing was lost (Stuck), and a standby that rejoins only in the next epoch
// (Nudged).
//
// Lease reads are no longer checked once an assumption of the lease has been broken, that is, a
// clock stopped or a live node was considered dead. Confirmed reads are still checked then. A wiped
// node is started only when the others are up and agree on an epoch; TestCareless shows why.
package coresim
