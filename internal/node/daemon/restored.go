package daemon

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/internal/archive"
	"repld/internal/base/datadir"
	"repld/internal/base/durable"
	"repld/internal/node"
	"repld/internal/operate/admin"
	"repld/internal/operate/config"
	"repld/internal/restore/sealing"
	"repld/internal/sharding"
)

// addShards prepares each sharded group for restores.
func (g *groupSupervisor) addShards() {
	g.shards = map[string]*sealing.Shard{}
	for _, c := range g.parent.config.Groups {
		if !c.Sharded() {
			continue
		}
		g.shards[c.Group] = sealing.New(sealing.Options{
			Cluster: c.Cluster, Group: c.Group, Directory: g.Directory(),
			DataDir: c.Data, RestoringDir: c.RestoringDir(), RestoredDir: c.RestoredDir(),
			ReplacedDir: c.ReplacedDir(), DiskReserve: int64(g.parent.config.Disk.Reserve),
			Logger: g.parent.logger.With("group", c.Group),
			Wake: func() {
				select {
				case g.retry[c.Group] <- struct{}{}:
				default:
				}
			},
		})
	}
}

func archiveOf(c *config.Config) archive.Options {
	return archive.Options{
		URL: c.Archive.URL, KeyFile: c.Archive.KeyFile, Cluster: c.Cluster, Group: c.Group,
	}
}

// installRestored implements [admin.InstallRestored].
func (g *groupSupervisor) installRestored(
	ctx context.Context, group string, req admin.InstallRequest,
) (admin.Branch, error) {
	return g.shards[group].Install(ctx, req)
}

// serveRestore answers the calls of a restore on another node.
func (g *groupSupervisor) serveRestore(w http.ResponseWriter, r *http.Request) {
	if shard := g.shards[r.PathValue("group")]; shard != nil {
		shard.ServeHTTP(w, r)
		return
	}
	http.NotFound(w, r)
}

func (d *daemon) shard() *sealing.Shard { return d.siblings.shards[d.config.Group] }

// installRestored replaces the directory of the closed group with a committed copy, if there is
// one. It is repeated after a crash.
func (d *daemon) installRestored() (installed bool, err error) {
	c := d.config
	if found, err := durable.Exists(vfs.Default, c.RestoredDir()); !found {
		return false, err
	}
	if err := d.setReplacedAside(); err != nil {
		return false, err
	}
	d.logger.Warn("installing the restored copy", "history", d.shard().HistoryOf(c.RestoredDir()))
	return true, renameDurably(c.RestoredDir(), c.Data)
}

// runUnlessReplaced runs a sharded group, or returns sharding.ErrReplaced.
func (d *daemon) runUnlessReplaced(ctx context.Context) error {
	c := d.config
	if found, err := durable.Exists(vfs.Default, filepath.Join(c.Data, datadir.Restoring)); err != nil {
		return err
	} else if found {
		return d.run(ctx) // refuses a restore that is incomplete, which must replace nothing
	}
	watching, stop := context.WithCancel(ctx)
	defer stop()
	if c.Role != config.RoleWitness {
		d.shard().WatchArchive(watching)
	}
	switch {
	case ctx.Err() != nil:
		return nil
	case d.siblings.Directory().IsReplaced(c.Group, d.shard().HistoryOf(c.Data)):
		return sharding.ErrReplaced
	}
	return d.run(ctx)
}

// setReplacedAside moves the directory of the closed group away. It is never deleted, because it
// may have writes that no other copy has (R9).
func (d *daemon) setReplacedAside() error {
	c := d.config
	if found, err := durable.Exists(vfs.Default, c.Data); !found {
		return err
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

// stopWhenReplaced calls stop once the archive shows that the whole cluster has been restored
// without this node. It returns an error if the archive already shows that the data is outdated.
func (d *daemon) stopWhenReplaced(ctx context.Context, stop context.CancelCauseFunc) error {
	c := d.config
	if c.Sharded() || len(c.Groups) > 0 {
		return nil
	}
	if err := sealing.CheckCurrent(ctx, archiveOf(c), c.Data); err != nil {
		return err
	}
	sealing.WatchArchive(ctx, archiveOf(c), c.Data, func(history string) {
		stop(node.MarkReplaced(vfs.Default, c.Data, history))
	})
	if cause := context.Cause(ctx); !errors.Is(cause, context.Canceled) {
		return cause
	}
	return nil
}

// checkUnlistedGroups keeps a node without groups from starting empty beside the data of groups,
// such as the shards of a restored cluster.
func (d *daemon) checkUnlistedGroups() error {
	dir := d.config.Data
	// The pattern is valid.
	found, _ := fs.Glob(os.DirFS(dir), datadir.GroupDirPrefix+"*/"+datadir.IdentityFile)
	if d.siblings != nil || len(found) == 0 {
		return nil
	}
	used, err := durable.Exists(vfs.Default, filepath.Join(dir, datadir.IdentityFile))
	if used || err != nil {
		return err
	}
	for i, path := range found {
		found[i] = "{name: " + strings.TrimPrefix(filepath.Dir(path), datadir.GroupDirPrefix) + "}"
	}
	return fmt.Errorf("%s has only the data of other groups, so the node would start empty; "+
		"add groups: [%s] to its configuration file", dir, strings.Join(found, ", "))
}
