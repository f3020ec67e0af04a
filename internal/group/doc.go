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

// Guarantees: no client is answered before its write is committed and applied (R1, R7); when the fence persists a higher epoch, nothing of the older one is committed or answered any more before anybody
// is told of the promise (R3); writes in flight are then answered as unknown (R13); the node stops with the reason when log or state can no longer be trusted (R10).
package group
