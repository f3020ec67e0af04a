package restore

import (
	"context"
	"errors"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"repld/internal/archive"
	"repld/internal/group/restore/rules"
	"repld/internal/kv/layout"
	"repld/internal/operate/admin"
	"repld/internal/restore/builder"
	"repld/internal/restore/copies"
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

// lacksNewestUsers reports whether the users of the latest archived state may overcome a refusal.
func (j *job) lacksNewestUsers(refusal error) bool {
	return admin.ReasonOf(refusal) == rules.ReasonUsersUnknown && j.record.Request.Uncounted != ""
}

// readNewestUsers restores the latest state of the replaced history in a folder of dir, takes its
// users, and deletes it. A backup leads there even if the log after the target has a gap (R43).
// After a failure it returns the zero value, with which the rules refuse the restore.
func (j *job) readNewestUsers(ctx context.Context, dir string) rules.NewestUsers {
	j.o.Progress("restoring the latest state too, for its users", 0)
	c := j.copy
	o := builder.Options{
		FS: c.FS, Dir: filepath.Join(dir, "latest"), Cluster: c.Cluster, Node: c.Node, Group: c.Group,
		Of: c.Of, InPlace: true, NoDigest: true, Reserve: c.Reserve, Progress: c.Progress,
	}
	var built builder.Result
	var err error
	if o.Archive, err = j.newestArchive(ctx); err == nil {
		built, err = builder.Run(ctx, o)
	}
	if err := errors.Join(err, copies.Discard(c.FS, o.Dir)); err != nil {
		j.o.Progress("warning: the latest state cannot be restored: "+err.Error(), 0)
		return rules.NewestUsers{}
	}
	return rules.NewestUsers{End: built.Position, Rows: built.UserRows}
}

// newestArchive returns the archive that has the end of the replaced history.
func (j *job) newestArchive(ctx context.Context) (*archive.Archive, error) {
	if j.record.Request.Counted != nil {
		return j.openLaterGeneration(ctx)
	}
	if !j.readsCopyOfOwn() {
		return j.copy.Archive, nil
	}
	own, ownErr := j.own.Latest(ctx)
	source, err := j.copy.Archive.Latest(ctx)
	if own.Ahead(source) {
		return j.own, err
	}
	return j.copy.Archive, errors.Join(ownErr, err)
}
