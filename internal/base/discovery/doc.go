// Package discovery finds the active of a group from outside the cluster, and notices when it has
// been replaced. It knows no protocol: its user supplies the connections.
//
//	Find, Watch, Doubt ──► ask each Sentinel ──► address ──┐
//	         │                                             ▼
//	         └───────────► ask each node ──► epoch, role ──► choose ──► Target
//
// # Guarantees
//
//   - No node or Sentinel waits for another (R39). Each has its own connection, which is kept
//     between questions, and at most one question in flight on it.
//   - The search belongs to no caller. It continues when the caller that began it has given up.
//   - An attempt to connect is not begun again while it makes progress; see [Opener].
//   - A Target is the active, or forwards to it, in no lower epoch than any active seen before
//     (R15). The higher epoch of a standby also counts, but only while it reports that, and unless
//     the node that it names as the active refutes it. A Sentinel's answer only adds a node to
//     those that are asked.
//   - The search suspects no active by itself. It gives up the requests on one only when another
//     node reports a higher epoch, so a request may block for any time.
//   - While requests are answered promptly, or there are none, nothing is sent. After a minute of
//     that, the search has no connection, timer or goroutine.
//
// # Assumptions
//
// All actives belong to one history of one group, so that their epochs can be compared.
package discovery
