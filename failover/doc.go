// Package failover implements leader election, fencing and promotion for one replication group. It
// decides which node holds the current epoch and may therefore accept writes. The rule numbers
// refer to docs/architecture.md.
//
// To replicate the state of a Go program, use package repld/server, which runs a whole node. A
// [Host] of your own must implement recovery, rejoining and every kind of promotion itself.
//
// # Guarantees
//
//   - R3: A node syncs an epoch to two checksummed slots before it answers any request in that
//     epoch (StateFile, Fence). From then on it rejects every lower epoch and reports the newer
//     one.
//   - R2: Each epoch has one holder. A Fence grants an epoch only once, and a token Store changes
//     only by compare-and-set. Without a shared store, any two sets of nodes that suffice to grant
//     an epoch intersect (Decide).
//   - R5, R6, R11: A promotion continues from a log that contains every acknowledged write, as
//     determined by the pure function Decide. If that cannot be established, the promotion reports
//     why and proceeds only with consent to data loss. The discarded range is recorded in the plan
//     and in the epoch-start record.
//   - R10: After a failed write or sync, the node makes no further promises, steps down and exits.
//   - R12: Every step has a timeout. For long-running steps it limits the time without progress.
//   - R14: A lease expires before the voters' promises that back it, and every promoted node learns
//     of at least one of those promises (Lease, Promise). A request is confirmed only by answers to
//     messages that were sent after it arrived (Confirmations).
//   - R15: A node that learns of a higher epoch steps down immediately, even in the middle of
//     another operation, and follows the new holder.
//
// # Assumptions
//
// The directory is durable and used only by this process. Peers report their disk state truthfully:
// a node whose disk was wiped or rolled back reports that it is not a voter (R11). The host checks
// the epoch of every frame and ack against the Fence (R4), and reads the position that it reports
// to a candidate only after the grant is persisted. Without a shared token store, the set of data
// nodes does not change during a promotion.
//
// # Roles
//
// Machine is a pure state machine that consumes events and returns actions. Runner owns it and
// executes the actions through the Host.
//
//	           promote                     refused after the survey: no side effects
//	standby ─────────────▶ candidate ──────────────────────────────────────────▶ standby
//	   ▲                       │ survey ▸ token ▸ fence ▸ fast-forward ▸ epoch start ▸ replay
//	   │                       ▼
//	   │ writer stopped     active: clients write
//	   │                       │ higher epoch, demote, handed over, storage failed
//	   │                       ▼
//	   └─────────────────── fenced: clients closed, writer stopping ──▶ exit if storage failed
//
// A candidate that fails after it has started a writer (at epoch start or later) also passes
// through the fenced role. A witness has no data and no Machine.
//
// # Automatic failover
//
// Detector, also a pure state machine, requests promotions just as an operator does. It watches
// heartbeats, connection resets and timeouts, and attempts a promotion once a majority of the
// voters agrees in a poll (a pre-vote). R5 still decides whether the promotion is safe. Lease and
// Promise implement the two sides of R14: how long the active may serve reads, and how long a voter
// remains bound to a previous active.
//
// # Tenures
//
// A Tenure consists of an epoch, its holder, and its initial or current sync set (V, k). Nodes and
// the token store the most recent tenures. A grant is stored as a tenure before its holder writes,
// so an unfinished promotion can only increase the number of nodes that the next one needs.
//
// # Files
//
// The epoch file has two slots, 64 KiB apart, that each contain one envelope. Each revision of the
// token is a file that contains one envelope. An envelope has this little-endian layout:
//
//	 0  magic u32     "RPE1" (epoch), "RPT1" (token), "RPM1" (members) or "RPI1" (intent);
//	                  the last byte is the version
//	 4  length u32    of the document
//	 8  number u64    generation (epoch file), revision (token) or epoch (members, intent)
//	16  hash u64      xxhash64 of bytes 0 to 15 and the document
//	24  document      State, Record, Members or Intent in JSON
//
// The directory has these files:
//
//	epoch                              two slots, rewritten one after the other
//	members                            two copies of the record, replaced atomically
//	token/00000000000000000007.token   the newest revision is current; older ones are pruned
package failover
