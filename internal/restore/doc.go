// Package restore is the procedure of replctl restore, and the place to start reading.
//
//	step                   package     --as   --in-place   --whole-cluster, --in-place DIR
//	select the groups      restore     yes    yes          yes
//	build each copy        builder     yes    yes          yes
//	check it               rules              by its node  by the command
//	    --plan ends here, and no group has changed
//	prepare the standbys   sealing            yes
//	move it into DIR       builder     yes                 yes
//	seal, decide, commit   sealing            yes          when the node starts
//	install, set aside     copies             yes          on the other members
//
// With --as, the copy becomes a new cluster ([CopyPlan]). The other forms keep the cluster's name,
// so the copy must replace a history. [repld/internal/group/restore/rules] has that protocol, which
// is the same for every group. They differ only in when it runs:
//
//   - [Running] hands the copies to running nodes. From then on, the nodes complete or abort the
//     restore without the command. A repeated command leaves out the groups that are done.
//   - [Stopped] leaves each copy in the data directory, with the operator's request. The
//     configuration alone decides which machine restores a group, so they need not communicate.
//
// An error that calls for an exit code of its own matches an [*admin.Error]:
//
//	CodeUsage      the request does not fit the group
//	CodeRefused    writes could be lost without consent, or the copy could not serve
//	CodeNoActive   the group is restored, but does not serve yet
//	CodeDegraded   the group is restored, but lacks a member or a backup, or is inside an import
//
// Errors of the archive and of package builder are passed on.
package restore
