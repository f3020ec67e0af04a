package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"repld/internal/archive"
	"repld/internal/operate/admin"
	"repld/internal/operate/config"
	"repld/internal/operate/escape"
	"repld/wal"
)

func (a *app) backupCheckCmd() *cobra.Command {
	f := &archiveFlags{}
	quick := false
	cmd := &cobra.Command{
		Use: "check", Short: "Verify the archive and show the range that can be restored",
		Long: `Read every backup and all archived log, verify their hashes, and print the range that can be
restored. All groups are checked, unless --group names one. If the local node is running, the
archive must also hold that cluster's current history.

` + archiveHelp,
		Example: "  replctl --config repld.yml backup check\n  replctl backup check --quick --from file:///backup/repld --of shop",
		Args:    cobra.NoArgs,
		RunE:    func(cmd *cobra.Command, _ []string) error { return a.checkBackups(cmd.Context(), *f, !quick) },
	}
	f.register(cmd)
	cmd.Flags().BoolVar(&quick, "quick", false, "check only that all objects exist and have the right size")
	return cmd
}

// groupBackupCheck is the result of backup check for one group.
type groupBackupCheck struct {
	archive.CheckReport
	Group    string `json:"group"`
	Compared bool   `json:"compared"` // the archive was compared with the running cluster
}

// checkBackups checks each group. A group that fails does not stop the others.
func (a *app) checkBackups(ctx context.Context, f archiveFlags, deep bool) error {
	groups, err := a.archivedGroups(ctx, f)
	if err != nil {
		return err
	}
	var out struct {
		archive.CheckReport                    // report of the default group, or else of the first
		Groups              []groupBackupCheck `json:"groups"`
	}
	code := exitOK
	for _, a.group = range groups {
		g, err := a.checkGroupBackups(ctx, f, deep)
		if err != nil {
			if len(groups) == 1 || ctx.Err() != nil {
				return err
			}
			g.Problems = append(g.Problems, err.Error())
		}
		if len(g.Problems) > 0 {
			code = exitDifference
		}
		if len(out.Groups) == 0 || g.Group == config.DefaultGroup {
			out.CheckReport = g.CheckReport
		}
		out.Groups = append(out.Groups, g)
	}
	return cmp.Or(a.emit(out, func(w io.Writer) {
		for _, g := range out.Groups {
			if len(groups) > 1 {
				_, _ = fmt.Fprintf(w, "group %s:\n", escape.Line(g.Group))
			}
			_, _ = io.WriteString(w, g.text())
		}
	}), exitSilently(code))
}

// archivedGroups lists the groups to check: that of --group, else those of the configuration, else
// those that the store holds for the cluster.
func (a *app) archivedGroups(ctx context.Context, f archiveFlags) (groups []string, err error) {
	if a.group != "" {
		return []string{a.group}, nil
	}
	if a.usesNodeArchive(&f) {
		all, err := a.locations(ctx)
		if err != nil {
			return nil, err
		}
		if !hasOnlyDefaultGroup(all) || f.url == "" && f.cluster == "" {
			return a.configuredGroups(all, f)
		}
	}
	if _, err := a.fillArchiveFlags(ctx, &f); err != nil {
		return nil, err
	}
	places, err := archive.Find(ctx, f.url, f.cluster)
	if err != nil {
		return nil, err
	}
	for _, p := range places {
		groups = append(groups, p.Group)
	}
	return groups, nil
}

// configuredGroups lists the groups that have an archive, and reports the others.
func (a *app) configuredGroups(all []admin.Locations, f archiveFlags) (groups []string, err error) {
	for _, g := range all {
		if cmp.Or(f.url, g.ArchiveURL) == "" {
			a.showProgress(admin.Event{Message: "group " + g.Group + " is not checked: it has no archive.url on this node"})
			continue
		}
		groups = append(groups, g.Group)
	}
	if len(groups) == 0 {
		return nil, usageError(noArchiveMessage)
	}
	return groups, nil
}

// checkGroupBackups checks the archive of the group a.group.
func (a *app) checkGroupBackups(ctx context.Context, f archiveFlags, deep bool) (groupBackupCheck, error) {
	g := groupBackupCheck{Group: a.group}
	var nodes []admin.NodeStatus
	var active string
	if f.url == "" && f.cluster == "" {
		// first, so that the check sees all that they have archived.
		nodes, active = a.archivingNodes(ctx)
	}
	ar, err := a.openArchive(ctx, &f)
	if err != nil {
		return g, err
	}
	if g.CheckReport, err = a.checkArchive(ctx, ar, deep); err != nil {
		return g, err
	}
	if superseded, err := ar.Superseded(ctx); err == nil && superseded {
		return g, nil // the nodes have a later history
	}
	for _, n := range nodes {
		g.compareWithNode(n.Node, n.Epoch, *n.Archive)
	}
	if active != "" && len(nodes) == 0 {
		g.Compared = true
		g.Problems = append(g.Problems, fmt.Sprintf(
			"no running node archives the writes of %s: check archive.url and archive.role with replctl doctor", active))
	}
	return g, nil
}

// checkArchive runs archive.Check with a progress bar. It returns damage in the report, not as an
// error.
func (a *app) checkArchive(ctx context.Context, ar *archive.Archive, deep bool) (archive.CheckReport, error) {
	last := a.now()
	rep, err := ar.Check(ctx, deep, func(p archive.Progress) {
		if now := a.now(); now.Sub(last) > time.Second {
			last = now
			a.showProgress(admin.Event{
				Message: fmt.Sprintf("%d of %d objects", p.Files, p.FilesTotal),
				Percent: 100 * float64(p.Bytes) / float64(max(p.Total, 1)),
			})
		}
	})
	if errors.Is(err, archive.ErrDamaged) {
		return rep, nil
	}
	return rep, err
}

// archivingNodesTimeout bounds the status request of a check.
const archivingNodesTimeout = 10 * time.Second

// archivingNodes returns the nodes that archive the log now, and the active. It returns neither if
// the cluster does not answer: an archive must be checkable after its cluster is lost.
func (a *app) archivingNodes(ctx context.Context) (nodes []admin.NodeStatus, active string) {
	ctx, cancel := context.WithTimeout(ctx, archivingNodesTimeout)
	defer cancel()
	_ = a.withClient(ctx, func(ctx context.Context, c *admin.Client) error {
		st, err := c.Status(ctx, false)
		active = st.Active
		for _, n := range st.Nodes {
			if n.Archive != nil && n.Archive.Archives {
				nodes = append(nodes, n)
			}
		}
		return err
	})
	return nodes, active
}

// compareWithNode adds the problems that only a running node can know of: an archive that is
// consistent in itself may be stale, or belong to an earlier cluster.
func (g *groupBackupCheck) compareWithNode(node string, epoch wal.Epoch, s admin.ArchiveStatus) {
	g.Compared = true
	switch {
	case s.Error != "":
		g.Problems = append(g.Problems, fmt.Sprintf("node %s cannot archive the current history: %s", node, s.Error))
	case g.To.Epoch > epoch && epoch > 0:
		g.Problems = append(g.Problems, fmt.Sprintf("a restore would end at %s, but node %s is in epoch %d: "+
			"unless there was a failover just now, a copy of a node writes to this archive", g.To, node, epoch))
	case s.Archived.Ahead(g.To):
		g.Problems = append(g.Problems, fmt.Sprintf(
			"a restore would end at %s, but node %s is past %s: run replctl backup create", g.To, node, s.Archived))
	}
}

func (g *groupBackupCheck) text() string {
	s := fmt.Sprintf("%d backups with %d objects, %s; %d log chunks\n", g.Backups, g.Objects, formatSize(g.Bytes), g.Chunks)
	if len(g.Problems) == 0 {
		s += fmt.Sprintf("any point from LSN %d to LSN %d can be restored\n", g.From.LSN, g.To.LSN)
	}
	if !g.Expires.IsZero() {
		s += fmt.Sprintf("a lifecycle rule of the store starts deleting objects that a backup needs at %s; a new backup refreshes the objects that it reuses\n", g.Expires.Format(time.RFC3339))
	}
	if !g.Compared {
		s += "note: the archive was not compared with a running cluster\n"
	}
	for _, p := range g.Problems {
		s += "PROBLEM " + escape.Line(p) + "\n"
	}
	return s
}
