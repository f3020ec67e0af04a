package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"repld/internal/archive"
	"repld/internal/base/bytesize"
	"repld/internal/base/plural"
	"repld/internal/inspect"
	"repld/internal/operate/admin"
	"repld/internal/operate/config"
	"repld/internal/operate/escape"
)

func (a *app) backupCheckCmd() *cobra.Command {
	f := &archiveFlags{}
	quick := false
	cmd := &cobra.Command{
		Use: "check", Short: "Verify the archive and show the range that can be restored",
		Long: `Read every backup and all archived log, verify their hashes, and print the range that can be
restored. All groups are checked, unless --group names one. If the local node is running, the
archive must also hold that cluster's current history. The generations that restores have replaced
are read too, unless --generation names one.

The range begins at the oldest usable backup. Earlier points can be restored only while the archive
still has the whole log from its first record.

` + archiveHelp,
		Example: "  replctl backup check\n  replctl backup check --quick --from file:///backup/repld --of shop",
		Args:    cobra.NoArgs,
		RunE:    func(cmd *cobra.Command, _ []string) error { return a.checkBackups(cmd.Context(), *f, !quick) },
	}
	f.register(cmd)
	cmd.Flags().BoolVar(&quick, "quick", false, "check only that all objects exist and have the right size")
	return cmd
}

// checkBackups checks each group. A group that fails does not stop the others.
func (a *app) checkBackups(ctx context.Context, f archiveFlags, deep bool) error {
	groups, err := a.archivedGroups(ctx, f)
	if err != nil {
		return err
	}
	var out struct {
		archive.CheckReport              // of the default group, or else of the first
		Groups              []groupCheck `json:"groups"`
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
			_, _ = io.WriteString(w, backupCheckText(g))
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
func (a *app) checkGroupBackups(ctx context.Context, f archiveFlags, deep bool) (groupCheck, error) {
	g := groupCheck{BackupCheck: inspect.BackupCheck{Group: a.group}}
	var before admin.ClusterStatus
	if f.url == "" && f.cluster == "" {
		before = a.statusIfRunning(ctx)
	}
	ar, err := a.openArchive(ctx, &f)
	if err != nil {
		return g, err
	}
	if g.CheckReport, err = inspect.CheckArchive(ctx, ar, deep, a.archiveProgress()); err != nil {
		return g, err
	}
	g.findTimes(ctx, ar)
	if superseded, err := ar.Superseded(ctx); err == nil && superseded {
		return g, nil // the nodes have a later history
	}
	if f.generation == 0 {
		if err := a.checkEarlierGenerations(ctx, f, ar, deep, &g); err != nil {
			return g, err
		}
	}
	g.CompareWithCluster(before)
	return g, nil
}

// archiveProgress returns a function that shows the progress of a check once a second.
func (a *app) archiveProgress() func(archive.Progress) {
	last := a.now()
	return func(p archive.Progress) {
		if now := a.now(); now.Sub(last) > time.Second {
			last = now
			message := "checking the state"
			if p.FilesTotal > 0 {
				message = fmt.Sprintf("%d of %d objects", p.Files, p.FilesTotal)
			}
			a.showProgress(admin.Event{
				Message: message,
				Percent: 100 * float64(p.Bytes) / float64(max(p.Total, 1)),
			})
		}
	}
}

// checkStatusTimeout bounds the status request of a check.
const checkStatusTimeout = 10 * time.Second

// statusIfRunning returns the status of the cluster, or an empty one if it does not answer: an
// archive must be checkable after its cluster is lost.
func (a *app) statusIfRunning(ctx context.Context) (st admin.ClusterStatus) {
	ctx, cancel := context.WithTimeout(ctx, checkStatusTimeout)
	defer cancel()
	_ = a.withClient(ctx, func(ctx context.Context, c *admin.Client) (err error) {
		st, err = c.Status(ctx, false)
		return err
	})
	return st
}

func backupCheckText(g groupCheck) string {
	s := fmt.Sprintf("%s with %s, %s; %s\n",
		plural.Count(g.Backups, "backup"), plural.Count(g.Objects, "object"),
		bytesize.Format(g.Bytes), plural.Count(g.Chunks, "log chunk"))
	if len(g.Problems) == 0 || g.To.LSN > 0 {
		format := "any point from LSN %d to LSN %d can be restored\n"
		if len(g.Problems) > 0 {
			format = "in spite of the problems below, LSN %d to LSN %d can be read\n"
		}
		s += fmt.Sprintf(format, g.From.LSN, g.To.LSN)
		if !g.FromTime.IsZero() && !g.ToTime.IsZero() {
			s += fmt.Sprintf("  that is from %s to the last archived record at %s\n",
				g.FromTime.Format(time.RFC3339Nano), g.ToTime.Format(time.RFC3339Nano))
		}
		for _, r := range g.Earlier {
			s += fmt.Sprintf("so can LSN %d to LSN %d\n", r.From.LSN, r.To.LSN)
		}
	}
	s += earlierGenerationsText(g.Generations)
	if g.Cold > 0 {
		s += fmt.Sprintf("objects in cold storage, which were not checked: %d\n", g.Cold)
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
