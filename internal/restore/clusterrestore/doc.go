// Package clusterrestore restores a whole cluster under its own name, so that clients keep their
// authorities, logins, Sentinel name and slots. It is the procedure of replctl restore
// --whole-cluster, which the operator runs on every machine while all nodes are stopped.
//
// The configuration alone decides which machine restores a group, so the machines need not
// communicate. On each of them, [Run] takes these steps:
//
//  1. Check that no node runs, and that the operator has given up any former machine that does not
//     answer, and any local write that the archive lacks. A refusal changes nothing.
//  2. Build the first copy. Then mark all groups, so that none starts on its former data beside a
//     restored one (R26).
//  3. Disable the lines of the ACL file that would hide an archived user.
//  4. Install the copies of this machine's groups, and move its data of all others aside.
//
// It can be interrupted and repeated at any point. A shard then continues with the protocol of
// package rules when its node starts.
//
// In any other group, each data node has a record of the replaced histories, and of the archive as
// it saw it. The restored node compares those in its handshakes, and needs all data nodes for its
// first promotion. Every write that a machine has moved aside is therefore restored, after the
// target, or given up by name, even if the machines saw different archives. The nodes refuse peers
// of a replaced history, and begin a new generation of the archive. A former node that sees this
// generation stops (R31).
package clusterrestore
