package restore

import (
	"strings"

	"repld/internal/operate/admin"
)

// checkCopiedUsers refuses to put the users of another cluster in place of the group's own.
func (j *job) checkCopiedUsers(names []string) error {
	// On a witness of a shard, only the process has the settings for clients.
	removes := j.config.Client.RemoveCopied || j.o.Process.Client.RemoveCopied
	if !removes || len(names) == 0 || j.source.Cluster == j.config.Cluster || j.o.KeepUsers {
		return nil
	}
	return admin.RefusedErrorf("nothing was restored, because %s would accept the logins "+
		"of %s: %s; if it takes that cluster's place, add --keep-users; for a copy with its "+
		"own passwords, stop all nodes of %[1]s, empty all their data directories, also a "+
		"witness's, give them a new archive.url if they have one, and use "+
		"replctl restore DIR --as %[1]s",
		j.config.Cluster, j.source.Cluster, strings.Join(names, ", "))
}
