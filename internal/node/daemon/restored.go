package daemon

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/failover"
	"repld/internal/archive"
	"repld/internal/base/datadir"
	"repld/internal/base/durable"
	"repld/internal/operate/admin"
	"repld/internal/operate/config"
	"repld/internal/operate/shardrestore"
	"repld/internal/sharding"
	"repld/wal"
)

// A restore of a shard takes effect in these steps, each of which is repeated after a crash:
//
//  1. replctl builds the copy in restoring-NAME, which has no effect.
//  2. The node admits the copy, and renames it to restored-NAME.
//  3. The node closes the group, moves its directory to replaced/NAME, and renames the copy.
//  4. Before it opens the copy, it publishes the histories that the copy replaces.

// installTimeout is how long a restored copy may take to replace the group and become active.
const installTimeout = 2 * time.Minute

// installRestored implements [admin.InstallRestored].
func (g *groupSupervisor) installRestored(ctx context.Context, group string, req admin.InstallRequest) error {
	c, err := g.parent.config.ForGroup(group)
	if err != nil {
		return err
	}
	directory := g.Directory()
	if err := directory.CheckRestore(group); err != nil || req.Plan {
		return err
	}
	history, err := admitRestored(ctx, c, directory)
	if err != nil {
		return err
	}
	directory.SetRestoredCopy(group, history)
	select {
	case g.retry[group] <- struct{}{}:
	default:
	}
	ctx, cancel := context.WithTimeout(ctx, installTimeout)
	defer cancel()
	return directory.AwaitHistory(ctx, group, history)
}

// admitRestored commits the copy that replctl has built, and returns its history id.
func admitRestored(ctx context.Context, c *config.Config, directory *sharding.Directory) (history string, err error) {
	dir := c.RestoringDir()
	history = historyOf(c, dir)
	if history == "" || durable.Exists(vfs.Default, filepath.Join(dir, datadir.Restoring)) {
		return "", admin.UsageErrorf("there is no complete copy in %s; run replctl restore --in-place", dir)
	}
	if durable.Exists(vfs.Default, c.RestoredDir()) {
		return "", &admin.Error{
			Code:    admin.CodeRefused,
			Message: "an earlier restore is still being installed; see replctl status " + c.Group,
		}
	}
	record, err := shardrestore.ReadRecord(vfs.Default, dir)
	if err != nil {
		return "", err
	}
	empty, err := directory.AdmitRestore(ctx, c.Group, record)
	if err != nil {
		return "", err
	}
	if historyOf(c, dir) != history {
		return "", admin.RefusedErrorf("another restore of %s has begun on this node, so nothing was changed", c.Group)
	}
	record.Replaces, record.Admitted = append(record.Replaces, empty...), true
	if err := shardrestore.WriteRecord(vfs.Default, dir, record); err != nil {
		return "", err
	}
	if err := renameDurably(dir, c.RestoredDir()); err != nil {
		return "", err
	}
	return history, directory.MarkReplaced(c.Group, record.Replaces...)
}

// historyOf returns the history id of the copy in dir, or "" if it has none that can be read.
func historyOf(c *config.Config, dir string) string {
	m, err := failover.ReadMembers(vfs.Default, c.MembersPath(dir))
	if err != nil {
		return ""
	}
	return m.Cluster.ID
}

// installRestored replaces the directory of the closed group with a restored copy, if one is ready.
func (d *daemon) installRestored() (installed bool, err error) {
	c, directory := d.config, d.siblings.Directory()
	directory.SetRestoredCopy(c.Group, "")
	if !durable.Exists(vfs.Default, c.RestoredDir()) {
		return false, nil
	}
	if err := d.setReplacedAside(); err != nil {
		return false, err
	}
	d.logger.Warn("installing the restored copy", "history", historyOf(c, c.RestoredDir()))
	return true, renameDurably(c.RestoredDir(), c.Data)
}

// runUnlessReplaced runs a sharded group, or returns sharding.ErrReplaced.
func (d *daemon) runUnlessReplaced(ctx context.Context) error {
	c, directory := d.config, d.siblings.Directory()
	if durable.Exists(vfs.Default, filepath.Join(c.Data, datadir.Restoring)) {
		return d.run(ctx) // refuses a restore that is incomplete, which must replace nothing
	}
	switch err := directory.AdmitCopy(ctx, c.Group, c.Data, historyOf(c, c.Data), d.archiveEnd); {
	case ctx.Err() != nil:
		return nil
	case err != nil:
		return err
	}
	d.reportStoredCopy()
	defer d.reportStoredCopy() // an empty node may get the data meanwhile
	return d.run(ctx)
}

// reportStoredCopy keeps a restore from taking this node for empty while the group is closed (R23).
func (d *daemon) reportStoredCopy() {
	c := d.config
	has := func(name string) bool { return durable.Exists(vfs.Default, filepath.Join(c.MembersPath(c.Data), name)) }
	d.siblings.Directory().SetStoredCopy(c.Group, has("wal") || has("state"), historyOf(c, c.Data))
}

// archiveEnd implements [sharding.ArchiveEnd]. An archive that was replaced by another since the
// restore is an error, like one that is not mounted.
func (d *daemon) archiveEnd(ctx context.Context) (wal.Position, error) {
	c := d.config
	ar, err := archive.Open(ctx, archive.Options{URL: c.Archive.URL, KeyFile: c.Archive.KeyFile, Cluster: c.Cluster, Group: c.Group})
	if err != nil {
		return wal.Position{}, err
	}
	return ar.End(ctx)
}

// setReplacedAside moves the directory of the closed group away. It is never deleted, because it
// may have writes that no other copy has (R9).
func (d *daemon) setReplacedAside() error {
	c := d.config
	if !durable.Exists(vfs.Default, c.Data) {
		return nil
	}
	for _, dir := range []string{filepath.Dir(c.ReplacedDir()), c.ReplacedDir()} {
		if err := durable.MakeDir(vfs.Default, dir); err != nil {
			return err
		}
	}
	if err := os.Remove(filepath.Join(c.Data, datadir.Reserve)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	aside := filepath.Join(c.ReplacedDir(), time.Now().UTC().Format("20060102T150405.000Z"))
	d.logger.Warn("a restore has replaced this node's copy of the group", "data", aside)
	return renameDurably(c.Data, aside)
}
