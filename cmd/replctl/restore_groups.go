package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"

	"repld/internal/archive"
	"repld/internal/archive/restore"
	"repld/internal/base/datadir"
	"repld/internal/operate/admin"
	"repld/internal/operate/config"
)

// restoreTarget is one group of a node that is being restored.
type restoreTarget struct {
	archive archiveFlags // its url is empty if the group has no archive
	dir     string
}

// omittedGroup is a group that a restore has left out.
type omittedGroup struct {
	Group string `json:"group"`
	// Dir is its data directory, in which no node starts unless it has data. It is empty if that
	// directory is outside the restored one.
	Dir string `json:"dir,omitempty"`
}

// nodeRestore is the result of replctl restore.
type nodeRestore struct {
	restore.Result                  // of the default group, or else of the first
	Groups         []restore.Result `json:"groups"`
	Omitted        []omittedGroup   `json:"omitted,omitempty"`
}

// groupDir returns the directory of a group in the data directory of a node.
func groupDir(nodeDir, group string) string {
	if group == config.DefaultGroup {
		return nodeDir
	}
	return filepath.Join(nodeDir, datadir.GroupDirPrefix+group)
}

// nodeGroups returns the groups of the node that is restored to dir, and its name if it is known.
// They are those of the local node, or else those in the archive.
func (a *app) nodeGroups(ctx context.Context, f archiveFlags, dir string) (all []restoreTarget, node string, err error) {
	if a.usesNodeArchive(&f) {
		configured, err := a.locations(ctx)
		if err != nil {
			return nil, "", err
		}
		if !hasOnlyDefaultGroup(configured) {
			for _, l := range configured {
				g := archiveFlags{url: f.url, cluster: cmp.Or(f.cluster, l.Cluster), group: l.Group, keyFile: f.keyFile}
				if g.url == "" {
					g.url, g.keyFile = l.ArchiveURL, cmp.Or(g.keyFile, l.ArchiveKeyFile)
				}
				all, node = append(all, restoreTarget{g, groupDir(dir, l.Group)}), l.Node
			}
			return all, node, nil
		}
	}
	if node, err = a.fillArchiveFlags(ctx, &f); err != nil {
		return nil, "", err
	}
	found, err := archive.Find(ctx, f.url, f.cluster)
	if errors.Is(err, archive.ErrNotFound) {
		// Opening the archive says what is missing.
		return []restoreTarget{{f, groupDir(dir, f.group)}}, node, nil
	}
	for _, l := range found {
		f.group = l.Group
		all = append(all, restoreTarget{f, groupDir(dir, l.Group)})
	}
	return all, node, err
}

// selectGroups divides the groups of a node into those to restore and those to leave out. A
// recovery target that is not a time concerns a single group.
func (a *app) selectGroups(all []restoreTarget, o *restore.Options) (selected []restoreTarget, omitted []omittedGroup, err error) {
	only := a.group
	if only == "" && len(all) == 1 && a.hasNode() {
		only = all[0].archive.group
	} else if only == "" && (o.ToLSN != 0 || o.Epoch != 0 || o.Backup != "") {
		only = config.DefaultGroup
	}
	var names []string
	for _, g := range all {
		names = append(names, g.archive.group)
		switch {
		case g.archive.group == only:
			g.dir = o.Dir
			selected = append(selected, g)
		case only == "" && g.archive.url != "":
			selected = append(selected, g)
		case g.dir == o.Dir && only != "", only != "" && filepath.Base(o.Dir) == datadir.GroupDirPrefix+only:
			omitted = append(omitted, omittedGroup{Group: g.archive.group})
		default:
			omitted = append(omitted, omittedGroup{g.archive.group, g.dir})
		}
	}
	switch {
	case len(selected) == 0 && only != "":
		return nil, nil, usageError("there is no group %s to restore; use --group with one of %v", only, names)
	case len(selected) == 0 || selected[0].archive.url == "":
		return nil, nil, usageError(noArchiveMessage)
	}
	// The default group comes last: once it is in place, a repeated command is refused.
	if i := slices.IndexFunc(selected, func(g restoreTarget) bool { return g.dir == o.Dir }); i >= 0 {
		selected = slices.Concat(selected[:i], selected[i+1:], selected[i:i+1])
	}
	return selected, omitted, nil
}

// restoreGroups restores the selected groups. Before the first, it makes sure that no other group
// can begin to serve an empty state (R26).
func (a *app) restoreGroups(ctx context.Context, o restore.Options, selected []restoreTarget, omitted []omittedGroup) (nodeRestore, error) {
	out, runs := nodeRestore{Omitted: omitted}, make([]restore.Options, len(selected))
	var pending []string
	for i, g := range selected {
		f, run := g.archive, o
		run.Dir, run.Group = g.dir, f.group
		var err error
		if run.Archive, err = archive.Open(ctx, f.options()); err != nil {
			return out, err
		}
		if err := restore.CheckDir(run); err != nil {
			return out, err
		}
		if runs[i] = run; i > 0 {
			pending = append(pending, g.dir)
		}
	}
	for _, g := range omitted {
		if g.Dir != "" {
			pending = append(pending, g.Dir)
		}
	}
	for _, dir := range pending {
		if err := restore.MarkOmitted(dir); err != nil {
			return out, err
		}
	}
	for _, run := range runs {
		if len(runs) > 1 {
			a.showProgress(admin.Event{Message: "group " + run.Group})
		}
		r, err := restore.Run(ctx, run)
		if err != nil && len(runs) > 1 {
			return out, fmt.Errorf("group %s: %w; %d of %d groups were restored, and --group selects one", run.Group, err, len(out.Groups), len(runs))
		} else if err != nil {
			return out, err
		}
		if out.Groups = append(out.Groups, r); len(out.Groups) == 1 || r.Group == config.DefaultGroup {
			out.Result = r
		}
	}
	return out, nil
}

func omittedText(w io.Writer, omitted []omittedGroup) {
	for _, g := range omitted {
		fmt.Fprintf(w, "WARNING: group %s was not restored; ", g.Group)
		if g.Dir == "" {
			fmt.Fprintf(w, "restore it with --group %s before you start a node that has it\n", g.Group)
		} else {
			fmt.Fprintf(w, "a node that has it starts only after replctl restore %s --group %s\n", g.Dir, g.Group)
		}
	}
}
