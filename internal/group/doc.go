// Package group runs one replication group on this node. It opens the log, the state, the epoch
// file and the token store, wires the components together, and changes the node's role as the
// failover state machine directs.
//
// # Parts
//
// [Group] has the contract with the process. The components are in the packages below this one.
// What involves several of them is in a part: a type with one job, which holds only what it uses.
//
//	nodeRole         what this node is: active, holder of the epoch, data voter
//	policy           the sync set and the lease rule that are in force
//	epochWriter      writes and commits the log in this node's epoch
//	commitPath       takes a committed record to the applier, and then to its reply
//	epochLearner     records newer epochs, and ends the older one
//	surveyor         answers and runs surveys; forecasts a failover
//	lineage          keeps histories separate
//	standby          admits frames from a stream or from the archive
//	stateReplacer    quarantines a state and installs a snapshot
//	promoter         an operator's promotion; autoPromoter and singleNode do the others
//	host             the steps of the role state machine
//	electionAdapter  heartbeats in, actions of the failure detector out
//	Backend          clients
//
// [builder] creates and connects them all.
//
// # Promotion
//
// Every promotion takes this path, except that singleNode calls the runner without the hook:
//
//	promoter.Promote (operator), autoPromoter.promote (automatic), switchover.Target
//	    │ prePromoteHook runs the pre_promote hook
//	    ▼
//	failover.Runner.Promote
//	    │ calls the group through host
//	    ▼
//	Survey, acquire the token, StopFollowing, FencePeers, FastForward, StartEpoch,
//	Replay, OpenClients
//
// An operator's promotion may take further steps before and after that. Package promoteplan decides
// which.
//
// Package writes describes the write path. Client sessions reach it through [Backend].
//
// # Lock order
//
// A goroutine that holds one of these locks may acquire only locks that are listed below it, and
// may wait only for goroutines that do the same:
//
//	syncset.Manager.changing,  held for a whole change, including waits for disks and peers
//	  hold.write
//	store.Applier.step         commitPath.onApplied, and thus client replies, run under it
//	store.Store.truncateMu
//	gossip.confirming          held while peers are queried; their replies update the fence
//	failover.Fence.mu          held across its fsync; onEpochAdvanced runs under it
//	writes.Sequencer.mu        held while writes are evaluated; the applier only tries it
//	election.Lease.mu          held while the lease reads the commit rule
//	replicate.Sender's locks   held while acks are passed to the commit rule
//	standbylease.Ledger.mu     held while a grant reads the commit rule
//	writes.CommitTracker.mu    commitPath.onCommitAdvanced runs under it and must not block
//	writes.replyQueue.mu, store.State.mu, follower.mu, servingEpoch.mu, election.Confirmer.mu,
//	  and the locks of package wal (see wal.Log)
//
// The fence, the committed and applied LSNs, the lease and the write gate are read without locking,
// so they can be read while any lock is held.
//
// # Guarantees
//
//   - A write is acknowledged only after it is committed and applied (R1, R7).
//   - When the fence persists a higher epoch, the node stops committing and acknowledging writes of
//     the older epoch before it reports the new epoch to any other node (R3). Writes in flight then
//     get an "unknown outcome" error (R13).
//   - If the log or the state can no longer be trusted, the node stops and reports why (R10).
package group
