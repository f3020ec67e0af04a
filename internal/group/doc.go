// Package group runs one replication group on this node. It opens the log, the state, the epoch
// file and the token store, wires the components together, and changes the node's role as the
// failover state machine directs.
//
// Every promotion takes this path:
//
//	API.Promote (operator), electionAdapter.ExecuteAction (automatic), switchover.Target
//	    │ prePromoteHook.run runs the pre_promote hook
//	    ▼
//	failover.Runner.Promote
//	    │ calls the group through host
//	    ▼
//	Survey, StopFollowing, acquire the token, FencePeers, FastForward, StartEpoch,
//	Replay, OpenClients
//
// Package writes describes the write path. Client sessions reach it through the group, which is
// their Backend.
//
// # Lock order
//
// A goroutine that holds one of these locks may acquire only locks that are listed below it, and
// may wait only for goroutines that do the same:
//
//	syncset.Manager.changing,  held for a whole change, including waits for disks and peers
//	  hold.write
//	store.Applier.step         Group.onApplied, and thus client replies, run under it
//	store.Store.truncateMu
//	gossip.confirming          held while peers are queried; their replies update the fence
//	failover.Fence.mu          held across its fsync; Group.onEpochAdvanced runs under it
//	writes.Sequencer.mu        held while writes are evaluated; the applier only tries it
//	election.Lease.mu          held while the lease reads the commit rule
//	replicate.Sender's locks   held while acks are passed to the commit rule
//	writes.CommitTracker.mu           Group.onCommitAdvanced runs under it and must not block
//	writes.replyQueue.mu, store.State.mu, follower.mu, servingEpoch.mu, and the locks of
//	  package wal (see wal.Log)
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
