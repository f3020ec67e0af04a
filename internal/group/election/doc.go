// Package election is a node's part in finding failure and in choosing the next active: its voter sends and answers heartbeats, owns the failover.Detector that draws the conclusions, and keeps the
// promises that it gave.
//
//   - Lease: until when the active may answer by its voters' support (R14).
//   - Members: who votes and on which terms, in a record that travels with heartbeats (R16).
//   - Sightings: how far the logs of the others were seen (R11).
//   - Maintenance: a person's word that nothing is to happen by itself.
//
// Data nodes and witnesses have the same voter. What they do with its findings is theirs: Node and Candidate.
package election
