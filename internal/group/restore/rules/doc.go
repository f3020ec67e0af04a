// Package rules has the rules and records of a restore of a group into its own cluster (R31).
// Package restore builds the copy, and package sealing runs the protocol on the nodes.
//
// # Invariant
//
// After a restore, every acknowledged write is in the restored group, is after the recovery target,
// or is only on nodes that the operator has given up. An operator who names the archive of another
// history gives up the whole current one.
//
// # Consent
//
// A running command covers the writes until the seal. A request on a stopped node covers only those
// before the command; see [Consent]. The restored group takes over the archive, so each machine
// that has written there must take part, be stopped, or be given up; see [Takeover].
//
// # Protocol
//
// A restore is a two-phase commit. Its coordinator is the node that has the copy. The copy has a
// new history id, and its [Record] has the operator's request. A copy that was built on a stopped
// node goes through the same steps when the node starts.
//
//  1. Preview. The coordinator asks every machine, and calls [Decide]. A refusal here has not
//     interrupted the group.
//  2. Begin. It adds an attempt with a random id to its [Ledger].
//  3. Seal. Every machine, including the coordinator, adds a [Seal] to its ledger, closes the
//     group, and only then describes its copies from the disk. It does not open or join the group
//     while it has any seal. A machine that does anything else is not sealed.
//  4. Complete. Unless the copy has reached its target, the coordinator appends the records of the
//     archive, and then those of the most advanced sealed log of the copy's source history.
//  5. Decide. [Decide] returns a refusal, or an [admin.Branch] with an epoch above all known ones.
//  6. Commit. The coordinator stores the branch in the copy's record. The restore is committed once
//     that record is in restored-NAME or in the group's directory.
//  7. Finish. It reads from the disk whether the attempt is committed, and stores the [Outcome] in
//     its ledger. It also does so after a crash. A finished attempt never commits.
//
// A sealed machine asks the coordinator for the outcome. One write to its ledger stores the
// replaced histories and lifts the seal. It does the same once it sees the copy's history open or
// replaced. A coordinator that does not know the attempt may have lost its disk after a commit, so
// that answer lifts nothing. Neither does a timeout.
//
// The protocol assumes that a ledger does not return to an earlier state, and that a sealed machine
// is not downgraded to a release that ignores it: 0.4.0, or 0.5.0 unless the group is a shard.
// Either has the effect of a machine that was not sealed.
//
// If the coordinator is lost, the operator restores again and gives it up. That restore completes
// its copy from the sealed logs, and replaces the history of the first one too.
//
// # Members
//
// A restored shard starts with one member and invites the others, because it can move between
// machines. In any other group, each member stores the [Successor] with the outcome, sets its copy
// aside, and starts blank in the new history. The coordinator is promoted.
//
// Before step 1, a running command has each future standby prepare the state of the copy, so that
// clients wait for no seeding (R35). If step 4 appends records, the standbys apply them too. Such a
// state is not a copy in the sense of this protocol: it has no log, no decision depends on it, and
// it may be lost at any time. A blank member of its history installs it like a snapshot. The member
// counts only after the active has compared LSN and chain hash (R11), and is otherwise seeded.
//
// # Machines that were not sealed
//
// Machines exchange the ids of replaced histories, and a later generation of the archive shows that
// the earlier ones are replaced. A machine moves such a copy to replaced/. Until it learns of the
// restore, it can acknowledge writes, but only together with other machines that were given up.
// Two restores that have given each other up can both commit. If neither replaces the other, both
// stop serving when they meet.
package rules
