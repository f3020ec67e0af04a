package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"repld/internal/base/datadir"
	"repld/internal/operate/admin"
	"repld/internal/operate/config"
	"repld/internal/operate/escape"
	"repld/internal/restore"
	"repld/internal/restore/builder"
)

// nodeGroups returns the groups of the node that is restored to dir, and its name if it is known.
// They are those of the local node, or else those in the archive.
func (a *app) nodeGroups(ctx context.Context, f archiveFlags, dir string) (all []restore.Target, node string, err error) {
	if a.usesNodeArchive(&f) {
		configured, err := a.locations(ctx)
		if err != nil {
			return nil, "", err
		}
		if !hasOnlyDefaultGroup(configured) {
			for _, l := range configured {
				all = append(all, restoreTargetIn(dir, f.forGroup(l)))
			}
			first := f.forGroup(configured[0])
			if first.cluster != configured[0].Cluster || f.url != "" {
				all, err = a.addArchivedGroups(ctx, all, first, dir)
			}
			return all, configured[0].Node, err
		}
	}
	if node, err = a.fillArchiveFlags(ctx, &f); err != nil {
		return nil, "", err
	}
	if all, err = a.addArchivedGroups(ctx, nil, f, dir); all == nil {
		all = append(all, restoreTargetIn(dir, f)) // opening the archive says what is missing
	}
	return all, node, err
}

// addArchivedGroups adds the groups that only the archive knows. Those of another cluster need not
// be the configured ones.
func (a *app) addArchivedGroups(
	ctx context.Context, all []restore.Target, f archiveFlags, dir string,
) ([]restore.Target, error) {
	var configured []string
	for _, t := range all {
		configured = append(configured, t.Archive.Group)
	}
	names, err := restore.UnconfiguredGroups(ctx, f.url, f.cluster, configured,
		func(message string) { a.showProgress(admin.Event{Message: message}) })
	for _, f.group = range names {
		all = append(all, restoreTargetIn(dir, f))
	}
	return all, err
}

// forGroup returns the flags with the values of a configured group in place of the unset ones.
func (f archiveFlags) forGroup(l admin.Locations) archiveFlags {
	f.cluster, f.group = cmp.Or(f.cluster, l.Cluster), l.Group
	if f.url == "" {
		f.url, f.keyFile = l.ArchiveURL, cmp.Or(f.keyFile, l.ArchiveKeyFile)
	}
	return f
}

func restoreTargetIn(nodeDir string, f archiveFlags) restore.Target {
	return restore.Target{Archive: f.options(), Dir: restore.GroupDir(nodeDir, f.group)}
}

// planRestore selects the groups. A recovery target that is not a time concerns a single group.
func (a *app) planRestore(all []restore.Target, o builder.Options) (restore.CopyPlan, error) {
	s := restore.Selection{Group: a.group, Named: a.group != ""}
	if !s.Named && len(all) == 1 && a.hasNode() {
		s.Group = all[0].Archive.Group
	} else if !s.Named && (o.ToLSN != 0 || o.Epoch != 0 || o.Backup != "") {
		s.Group = config.DefaultGroup
	}
	p, err := restore.NewCopyPlan(all, o.Dir, s)
	switch {
	case errors.Is(err, restore.ErrNoArchive):
		return p, usageError(noArchiveMessage)
	case err != nil:
		return p, usageError("%v", err)
	}
	return p, nil
}

func omittedText(w io.Writer, omitted []restore.OmittedGroup, misplaced string) {
	for _, g := range omitted {
		fmt.Fprintf(w, "WARNING: group %s was not restored: %s\n", g.Group, escape.Line(g.Reason))
		marker := filepath.Join(g.Dir, datadir.Restoring)
		if _, err := os.Stat(marker); g.Dir != "" && err == nil {
			fmt.Fprintf(w, "  the group does not start: restore it to %s with --group %s,\n"+
				"  or delete %s to let it start with its former data, or empty\n", g.Dir, g.Group, marker)
		}
	}
	if misplaced != "" {
		fmt.Fprintf(w, "note: a node looks for this group in %s, unless its entry in groups sets data\n", misplaced)
	}
}
