package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"repld/internal/archive"
	"repld/internal/base/plural"
	"repld/internal/operate/admin"
	"repld/internal/operate/config"
	"repld/internal/operate/escape"
	"repld/internal/operate/setup"
	"repld/internal/restore/clusterrestore"
)

// restoreCluster does this machine's part in the restore of its cluster, and prints the result.
func (a *app) restoreCluster(ctx context.Context, f archiveFlags, o clusterrestore.Options) error {
	if err := a.configureClusterRestore(f, &o); err != nil {
		return err
	}
	ctx, cancel := a.withTimeout(ctx)
	defer cancel()
	out, err := clusterrestore.Run(ctx, o)
	if err != nil && len(out.Groups)+len(out.Others) > 0 {
		err = fmt.Errorf("%w; other groups are done, so repeat the command with --force, "+
			"or with --group for each remaining one", err)
	}
	if err != nil {
		return withRestoreCode(err)
	}
	if o.PlanOnly {
		return a.emit(out, func(w io.Writer) {
			unarchivedText(w, out, "would give up")
			fmt.Fprintln(w, "the checks of this machine have passed; nothing was changed")
		})
	}
	if err := a.emit(out, func(w io.Writer) { clusterRestoreText(w, out) }); err != nil {
		return err
	}
	return checkPartialImport(out.Groups)
}

// configureClusterRestore completes o from the node's configuration.
func (a *app) configureClusterRestore(f archiveFlags, o *clusterrestore.Options) error {
	if a.config == "" {
		return usageError("--whole-cluster needs the node's configuration: install the folder that " +
			"replctl init wrote, or use --config FILE")
	}
	process, err := a.loadConfig()
	if err != nil {
		return err
	}
	if abs, _ := filepath.Abs(o.Copy.Dir); abs != process.Data {
		return usageError("node %s uses %s; give that directory", process.Node, process.Data)
	}
	o.Copy.Cluster, o.Copy.Node = process.Cluster, process.Node
	if o.Former, err = setup.ReadFormerNodes(filepath.Dir(a.config)); err != nil {
		return err
	}
	o.Joined = len(process.Join) > 0
	o.Members = map[string]string{}
	for _, p := range process.Peers {
		o.Members[p.Name] = p.Addr
	}
	for _, addr := range process.Join {
		o.Members[addr] = addr
	}
	for i, l := range process.Locations() {
		if a.group != "" && a.group != l.Group {
			continue
		}
		g, err := groupToRestore(process, process.GroupConfigs()[i], l, f)
		if err != nil {
			return err
		}
		g.Shard.Latest = o.Copy.ToLSN == 0 && o.Copy.ToTime.IsZero()
		o.Groups = append(o.Groups, g)
	}
	concernsOne := o.Copy.ToLSN != 0 || o.Copy.Epoch != 0 || o.Copy.Backup != ""
	if len(o.Groups) == 0 || (len(o.Groups) > 1 && concernsOne) {
		return usageError("use --group with one of %v", process.GroupNames())
	}
	return nil
}

func groupToRestore(
	process, c *config.Config, l admin.Locations, f archiveFlags,
) (clusterrestore.Group, error) {
	g := clusterrestore.Group{
		Name: c.Group, Dir: c.Data, RestoredBy: process.RestoringNode(c), Sharded: c.Sharded(),
	}
	client := c.Client
	if c.Role == config.RoleWitness {
		if process.Role == config.RoleWitness || !c.Sharded() {
			return g, nil
		}
		client = process.Client // the shard may move here
	}
	g.ACLFile, g.ReplicatedUsers = client.ACLFile, client.ReplicatedUsers
	g.Own = archive.Options{
		URL: l.ArchiveURL, KeyFile: l.ArchiveKeyFile, Cluster: c.Cluster, Group: c.Group,
	}
	source := f.forGroup(l)
	if g.Source = source.options(); g.Source.URL == "" {
		return g, usageError("group %s has no archive; name one with --from, "+
			"or restore the other groups with --group", c.Group)
	}
	if g.Sharded {
		g.Shard.FromOwnArchive = f == archiveFlags{}
		g.Shard.Group = shardSettings{process: process, settings: c}.group(g.Own)
	}
	return g, nil
}

func clusterRestoreText(w io.Writer, out clusterrestore.Result) {
	for _, r := range out.Groups {
		restoreText(w, r, false)
	}
	for _, g := range out.Others {
		fmt.Fprintf(w, "group %s is restored on %s\n", g.Group, cmp.Or(g.RestoredBy, "another node"))
		if g.Aside != "" {
			fmt.Fprintf(w, "  the previous contents were moved to %s\n", g.Aside)
		}
	}
	unarchivedText(w, out, "gave up")
	if len(out.ArchivedUsers) > 0 {
		fmt.Fprintf(w, "logins taken from the archive, and disabled in the ACL file: %s\n",
			escape.Line(strings.Join(out.ArchivedUsers, ", ")))
	}
	if len(out.DisabledUsers) > 0 {
		fmt.Fprintf(w, "WARNING: an earlier restore has disabled logins that this copy lacks: %s\n"+
			"  to bring them back, uncomment their lines in the ACL file of every data node\n",
			escape.Line(strings.Join(out.DisabledUsers, ", ")))
	}
	if len(out.FileUsers) > 0 {
		fmt.Fprintf(w, "logins taken from the folder: the operator's password, %s\n"+
			"  repeat any removal or change of password since the folder was saved\n",
			escape.Line(strings.Join(out.FileUsers, ", ")))
	}
	fmt.Fprintln(w, "once this command has run on every machine, start all nodes, "+
		"and run replctl wait --nodes and replctl backup create")
}

func unarchivedText(w io.Writer, out clusterrestore.Result, verb string) {
	for _, group := range slices.Sorted(maps.Keys(out.GivenUp)) {
		fmt.Fprintf(w, "%s %s of group %s that the archive lacks; see replctl log dump\n",
			verb, plural.Count(out.GivenUp[group], "record"), group)
	}
}
