package daemon

import (
	"context"
	"encoding/json"
	"fmt"
	"io/fs"
	"log/slog"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"

	"repld/internal/base/datadir"
	"repld/internal/base/durable"
	"repld/internal/base/privatefs"
	"repld/internal/group/diskspace"
	"repld/internal/node"
	"repld/internal/operate/aclfile"
	"repld/internal/operate/admin"
	"repld/internal/operate/config"
	"repld/internal/restore"
	"repld/internal/restore/sealing"
)

// restoreOptions returns the options that shards and other groups have in common. process is the
// configuration that contains c.
func (p *Process) restoreOptions(process, c *config.Config, logger *slog.Logger) sealing.Options {
	aclPath := restore.ACLFileOf(process, c)
	return sealing.Options{
		Dirs: restore.DirsOf(privatefs.Default, c), Cluster: c.Cluster,
		DiskReserve: int64(process.Disk.Reserve), Logger: logger, Wake: func() {},
		CopyOverhead: diskspace.Headroom(int64(process.Disk.Reserve)) + int64(c.WAL.SegmentSize),
		ACLFile:      aclPath, ApplyDelay: c.ApplyDelay,
		DisableUsers: func(names []string) error {
			p.editingACL.Lock()
			defer p.editingACL.Unlock()
			defer p.Reload()
			return aclfile.DisableUsers(aclPath, names)
		},
	}
}

func (g *groupSupervisor) restoreOptions(c *config.Config) sealing.Options {
	o := g.parent.process.restoreOptions(g.parent.config, c, g.parent.logger.With("group", c.Group))
	o.Wake = func() {
		select {
		case g.retry[c.Group] <- struct{}{}:
		default:
		}
	}
	return o
}

// addShards prepares each sharded group for restores.
func (g *groupSupervisor) addShards() {
	for _, c := range g.parent.config.Groups {
		if c.Sharded() {
			o := g.restoreOptions(c)
			o.Peers = g.Directory()
			o.Directory = g.Directory()
			g.restores[c.Group].Store(sealing.New(o))
		}
	}
}

// serveRestore answers the calls of a restore of a shard on another node.
func (g *groupSupervisor) serveRestore(w http.ResponseWriter, r *http.Request) {
	if name := r.PathValue("group"); g.Directory().Has(name) {
		g.restores[name].Load().ServeHTTP(w, r)
		return
	}
	http.NotFound(w, r)
}

// AdminHandler adds the requests of restores to those of the groups.
func (g *groupSupervisor) AdminHandler() http.Handler {
	mux := http.NewServeMux()
	mux.Handle("/", g.withShardRestores(g.Groups.AdminHandler()))
	for name, service := range g.restores {
		handleInstall(mux, name, service.Load, g.parent.logger)
	}
	return mux
}

// withShardRestores adds the requests with which any data node restores a shard on this one.
func (g *groupSupervisor) withShardRestores(next http.Handler) http.Handler {
	mux := http.NewServeMux()
	mux.Handle("/", next)
	for name, service := range g.restores {
		if !g.Directory().Has(name) {
			continue
		}
		build := func(
			ctx context.Context, cmd admin.RestoreCommand, emit func(admin.Event),
		) (json.RawMessage, error) {
			process, err := g.parent.load()
			if err != nil {
				return nil, err
			}
			return restore.ServeBuild(ctx, process, name, cmd, emit)
		}
		handleInstall(mux, name, service.Load, g.parent.logger)
		mux.Handle(admin.GroupPrefix+name+admin.BuildRestored.Path,
			admin.BuildRestored.ResultHandler(admin.Options{Logger: g.parent.logger}, build))
	}
	return mux
}

// handleInstall serves [admin.InstallRestored] and [admin.PrepareRestored] for a group.
func handleInstall(mux *http.ServeMux, group string, get func() *sealing.Service, log *slog.Logger) {
	absent := admin.RefusedErrorf("group %s does not run here; see replctl status", group)
	install := func(
		ctx context.Context, req admin.InstallRequest, _ func(admin.Event),
	) (admin.Branch, error) {
		if service := get(); service != nil {
			return service.Install(ctx, req)
		}
		return admin.Branch{}, absent
	}
	prepare := func(
		ctx context.Context, req admin.PrepareRequest, emit func(admin.Event),
	) ([]admin.PreparedStandby, error) {
		if service := get(); service != nil {
			return service.Prepare(ctx, req, emit)
		}
		return nil, absent
	}
	// A restore replaces the group's journal, so the entry goes to the one that is open at its end.
	audit := func(who admin.Caller, _, request string) admin.AuditDone {
		return func(err error, _ ...slog.Attr) {
			if service := get(); service != nil {
				service.Audit(who, "restored/install", request, err)
			}
		}
	}
	mux.Handle(admin.GroupPrefix+group+admin.PrepareRestored.Path,
		admin.PrepareRestored.ResultHandler(admin.Options{Logger: log}, prepare))
	mux.Handle(admin.GroupPrefix+group+admin.InstallRestored.Path,
		admin.InstallRestored.ResultHandler(admin.Options{Audit: audit, Logger: log}, install))
}

// bindToRestores lets restores close the node of o, and tells it about earlier ones.
func (d *daemon) bindToRestores(o *node.Options) (err error) {
	if open := o.Listen; open != nil && d.host != nil {
		o.Listen = func() (net.Listener, error) { return d.host.port.Listen("", open) }
	}
	o.Restores = d.restores
	o.Archive.Prepared = d.restores.Dirs().Prepared()
	o.Archive.Awaited = d.restores.AwaitsArchive
	if o.LastRestore, err = d.restores.LastBranch(); err != nil {
		return datadir.ExplainPermissionError(err, d.config.Data)
	}
	if o.MovedFile, err = d.restores.Dirs().MovedFile(); err != nil || d.config.Sharded() {
		return datadir.ExplainPermissionError(err, d.config.Data)
	}
	o.Lineage, err = d.restores.Lineage()
	return err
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
	used, err := durable.Exists(privatefs.Default, filepath.Join(dir, datadir.IdentityFile))
	if used || err != nil {
		return err
	}
	for i, path := range found {
		found[i] = "{name: " + strings.TrimPrefix(filepath.Dir(path), datadir.GroupDirPrefix) + "}"
	}
	return fmt.Errorf("%s has only the data of other groups, so the node would start empty; "+
		"add groups: [%s] to its configuration file", dir, strings.Join(found, ", "))
}
