// Package purge erases deleted and overwritten values from the files of a group's members, and
// reports the copies that remain. DESIGN.md has the steps and their reasons.
//
// # Guarantees
//
//   - A node that the result names as purged has no such value in its state, checkpoints or log,
//     also after a power failure. Every other data node and every known copy is listed.
//   - No log is removed that a member, an archive or a pending salvage needs (R1, R26).
//   - Nothing is deleted in the archive, and no saved reply before its time (R21).
//   - A purge can be interrupted at any point, and repeated.
package purge
