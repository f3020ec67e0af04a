// Package copies reads and moves the copies of a group on one machine. All its changes can be
// interrupted by a power failure, and are then repeated.
//
//	restoring-G ──commit──▶ restored-G ──install──▶ the data ──set aside──▶ replaced/G/TIME
//
// These directories and the ledger are beside the data directory of a shard, which moves as a
// whole. For any other group they are inside it, because it may be the root of a volume. Only the
// entries that belong to a history move then. The invitation and the event journal stay.
package copies
