// Package origin keeps the epochs and the data of different histories apart (R20, R23).
//
// A higher epoch proves nothing by itself: a node that runs alone takes a new one at each start.
// Three independent checks therefore precede any use of an epoch:
//
//   - Guard compares a [HistoryClaim] of each side in the handshake, before any epoch is exchanged.
//   - Token refuses a token store that belongs to another group or history.
//   - CheckDiscard refuses to drop committed records unless an operator or a policy consented.
//
// The history id is part of failover.Members. What released programs would reject there is in a
// file of its own; see Record.
package origin
