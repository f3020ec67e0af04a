// Package election implements a node's part in failure detection and in electing the next active. A
// [Voter] sends and answers heartbeats, runs the failover.Detector that makes the decisions, and
// honors the leases that it has granted.
//
//   - [Lease] tracks how long the voters allow the active to serve (R14).
//   - [Confirmer] holds the requests that wait until the voters have confirmed its epoch (R14).
//   - [Members] stores the voters and their settings in a record that heartbeats propagate (R16).
//   - [PeerPositions] stores the highest log position seen for each peer (R11).
//
// Data nodes and witnesses use the same Voter. They act on its decisions through their
// implementations of [Node] and [Candidate].
package election
