package clusterrestore

import (
	"slices"
	"strings"

	"repld/internal/base/plural"
	"repld/internal/operate/admin"
)

// facts describe one machine's copy of a group.
type facts struct {
	node, dir string
	giveUp    []string
	sharded   bool
	joined    bool // the other machines' configurations do not list this one

	unarchived uint64 // records that may be writes, and that no archive has
	unreadable error
	// continuesSource is set if the copy has the restored history, and its log has all records
	// after the end of the archive.
	continuesSource bool
}

// decide is the only rule that lets a restore move a copy aside (R31). Each of its writes is in an
// archive, will be recovered from its log, or is given up by name. It counts the last kind.
func decide(f facts) (lost uint64, err error) {
	flags := "--force --give-up " + strings.Join(append(slices.Clip(f.giveUp), f.node), ",")
	switch {
	case f.unarchived == 0 && f.unreadable == nil:
		return 0, nil
	case f.sharded && f.joined:
		// The restored node would see these records, but copies only from configured machines.
		return 0, admin.RefusedErrorf("%s may have writes that the archive lacks, and has joined "+
			"after replctl init; to keep them, write folders for all machines with replctl init --from, "+
			"and restore with those; to lose them, move %s out of the data directory", f.node, f.dir)
	case f.sharded && f.continuesSource && f.unreadable == nil:
		return 0, nil
	case slices.Contains(f.giveUp, f.node):
		return f.unarchived, nil
	case f.unreadable != nil:
		return 0, admin.RefusedErrorf("the data on %s may have writes that the archive lacks, but "+
			"cannot be read: %v; to lose them, use %s", f.node, f.unreadable, flags)
	}
	return 0, admin.RefusedErrorf("%s has %s that the archive lacks; to keep them, put back what "+
		"the command has moved aside on other machines, and start or promote this node "+
		"(docs/operating/emergency.md); to lose them, use %s",
		f.node, plural.Count(f.unarchived, "record"), flags)
}
