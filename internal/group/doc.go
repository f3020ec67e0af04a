// Package group is one group on this node: it opens log, state, epoch and token, ties the parts to each other, and changes its role at the word of the failover machine.
//
// The way of a promotion, whoever asks for it:
//
//	API.Promote, ballot.CarryOut (the nodes' own accord), switchover.Target (a switchover)
//	    │ the operator's hook is asked: prePromote.ask
//	    ▼
//	failover.Runner.Promote ── host ──▶ Survey, StopFollowing, the token, FencePeers, FastForward, StartEpoch, Replay, OpenClients
//
// The way of a write is in package writes, for which the group is the Backend of the clients' sessions.

// # Lock order
//
// Whoever holds one of these takes only those of later lines, or waits only for somebody who does:
//
//	syncset.Keeper.changing, hold.write   over a whole change, with its waits for disks and peers
//	store.Applier.step                    Group.advanced, and so the answers to clients, run under it
//	store.Store.cutting
//	gossip.confirming                     while peers are asked, whose answers go to the fence
//	failover.Fence.mu                     over its fsync; Group.epochRose runs under it
//	writes.Sequencer.turn                 the evaluation of writes; the applier only tries it
//	election.Lease.mu                     reads the commit rule
//	those of replicate.Sender             feed it acks
//	writes.Commit.mu                      Group.committedMoved runs under it, and must not wait
//	writes.Sequencer.answers.mu, store.State.mu, follower.mu, serving.mu, and those of package wal (see wal.Log)
//
// The fence, the committed and the applied LSN, the lease and the gate are read without a lock, and so under any.
//
// # Guarantees
//
// No client is answered before its write is committed and applied (R1, R7); when the fence persists a higher epoch, nothing of the older one is committed or answered any more before anybody
// is told of the promise (R3); writes in flight are then answered as unknown (R13); the node stops with the reason when log or state can no longer be trusted (R10).
package group
