package restore

import (
	"maps"
	"slices"
	"strings"

	"repld/internal/kv/layout"
	"repld/internal/operate/admin"
)

// refusesCopiedUsers reports whether the source is another cluster, whose users are not wanted.
func (j *job) refusesCopiedUsers() bool {
	// On a witness of a shard, only the process has the settings for clients.
	removes := j.config.Client.RemoveCopied || j.o.Process.Client.RemoveCopied
	return removes && j.source.Cluster != j.config.Cluster && !j.o.KeepUsers
}

// affectedUsers returns the users that some rows define, or whose ACL lines they override.
func affectedUsers(rows map[string]string) []string {
	overrides := layout.ParseOverrides(rows[layout.OverridesUser])
	maps.DeleteFunc(overrides, func(_ string, fromFile bool) bool { return !fromFile })
	users := layout.UserChanges{}.ApplyTo(rows)
	return union(slices.Sorted(maps.Keys(users)), slices.Sorted(maps.Keys(overrides)))
}

// checkCopiedUsers refuses to put the users of another cluster in place of the group's own.
func (j *job) checkCopiedUsers(names []string) error {
	if len(names) == 0 || !j.refusesCopiedUsers() {
		return nil
	}
	return admin.RefusedErrorf("nothing was restored, because %s would accept the logins "+
		"of %s: %s; if it takes that cluster's place, add --keep-users; for a copy with its "+
		"own passwords, stop all nodes of %[1]s, empty all their data directories, also a "+
		"witness's, give them a new archive.url if they have one, and use "+
		"replctl restore DIR --as %[1]s",
		j.config.Cluster, j.source.Cluster, strings.Join(names, ", "))
}
