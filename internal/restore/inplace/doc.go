// Package inplace restores one group of a sharded cluster into that cluster. It is the procedure of
// replctl restore --in-place; package rules has what it shares with the node.
//
//	plan ─▶ preview ─▶ build the copy ─▶ install it ─▶ wait for members and a backup
//
// [Plan] changes nothing. If the node runs, [Restore.Run] builds the copy beside the group's
// directory, and the group is unchanged until the node gets the copy. From then on, the node
// completes or aborts the restore without the caller, which may be interrupted at any point. If the
// node is stopped, the copy goes to the group's directory, and the node continues when it starts.
//
// An error that calls for an exit code of its own matches an [*admin.Error]:
//
//	CodeUsage      the request does not fit the group
//	CodeRefused    writes could be lost without consent, or the copy could not serve; no change
//	CodeNoActive   the group is restored, but does not serve yet
//	CodeDegraded   the group is restored, but lacks a member or a backup, or is inside an import
//
// Errors of the archive and of package restore are passed on.
package inplace
