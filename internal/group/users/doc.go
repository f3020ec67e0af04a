// Package users stores a group's replicated users and keeps them current on all of its nodes.
//
// # Storage
//
// Each user is a row of the state (layout.SectionUser) with ACL rules whose passwords are hashes. A
// change is an ordinary record, so users are in digests, snapshots, backups and the archive. No
// flush removes them. A restore or a point-in-time promotion writes the changes after its target
// again, together with the start of its epoch (rules.KeptUsers).
//
// No node takes users from its own rows, because a standby may be behind by any amount. The active
// ([Authority]) reads them from its applied state, and every node ([Holder]) gets them from there
// under a lease. That includes the active itself, so a deposed one stops like any other node. A
// process starts without users.
//
// # Overrides
//
// A node's ACL file may be as old as the cluster. The record that changes or removes a user
// therefore adds its name to one more row, and acl.Merge ignores the lines of those names (R43).
// Release 0.9.0 takes that row for a disabled user, so it passes through such an active. A user
// that only that release has changed is not in the row, and a line still hides it.
//
// The names come with the users, and each node stores them, so that the other users of its file
// need no active. It asks for them at its start, in each epoch and after each new connection to a
// peer. A node that has never learned them admits only the operator. The target of a reshard has no
// active to ask, and takes the names from its own rows. A log-shipping standby is another cluster
// with a file of its own, and overrides no line until it is promoted.
//
// With each name, a node stores a hash of the line that its file had at that time. While the file
// has another line for that user, each reload fails and an alarm is raised. A start succeeds,
// because its failure would lock out all other users. A node that has lost the hashes, as a rebuilt
// or restored one, cannot recognize an earlier edit, so each reload also warns of overridden lines.
//
// Groups may share a file. The first record of a new group is therefore followed by the overrides
// of the other groups on its active. If the file had one of those lines, the group admits only the
// operator until its users are imported.
//
// # Copies
//
// A restore under another name marks the users as copied. An active with client.remove_copied_users
// grants no lease on them, and deletes them. The setting decides, not the restore, because a copy
// that replaces a lost cluster needs its users. The first active that deletes or admits them drops
// the mark. The mark names the copy, so a cluster that gets it by restore --keep-users only drops
// it.
//
// # Lease
//
//	holder                                   active
//	  sent = now   ── PathUsersLease ──────▶ 1. notes that the holder has a lease until now + L
//	                                         2. confirms that it is still the active (R14)
//	  installs     ◀───── version, users ─── 3. reads the users
//	  lease until sent + L − margin
//
// L is [LeaseLength]. Step 1 precedes step 3, so either a change sees the lease or the lease has
// the change. A holder asks only while sessions need the lease, so an idle group can quiesce.
//
// The target of a reshard grants no lease until it opens. A change in the old cluster does not wait
// for such a lease, which could therefore keep a removed user valid after the cut-over.
//
// # Change
//
// [Authority.Change] takes these steps, also if the users stay as they are. Repeating a change
// whose outcome was unknown therefore gives the same guarantee.
//
//  1. It commits the rows, and confirms that this node is still the active.
//  2. It sends the users to every data node (PathUsersInstall). A node installs them, and answers
//     once the connections that they no longer allow have ended. For a node that does not answer,
//     it waits until that node's lease has expired.
//  3. It waits for the records that were evaluated before this node installed the users.
//  4. It waits until L has passed since this node was first confirmed as the active. Each lease
//     from an earlier active began before that moment, whichever node holds it. Only changes wait
//     for this; a promotion does not.
//
// If the active fails before it has answered, nodes get the change with their next lease.
//
// # Guarantees
//
// Once a change has returned, no node accepts a login, starts a command or pushes a message under
// the former definition, and no write of it commits. The active checks forwarded commands again,
// because a standby can be paused after its own check. A node without a lease makes replicated
// users wait, and then refuses them with a retryable error. The exception is a line of the ACL file
// on a node that has not answered: it holds until that node reaches the active, and the result
// names the node.
//
// # Assumptions
//
// Those of R14: clock rates differ by less than the margin, and where the active needs no lease of
// its own, the operator stops it before another is promoted. A change is as durable as any write,
// so a promotion with data loss can undo it. The new active records that if it had the change
// installed.
package users
