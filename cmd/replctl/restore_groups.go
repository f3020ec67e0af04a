package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"

	"repld/internal/archive"
	"repld/internal/archive/restore"
	"repld/internal/base/datadir"
	"repld/internal/operate/admin"
	"repld/internal/operate/config"
	"repld/internal/operate/escape"
)

// restoreTarget is one group of a node that is being restored.
type restoreTarget struct {
	archive archiveFlags // its url is empty if the group has no archive
	dir     string
}

// omittedGroup is a group that a restore has left out.
type omittedGroup struct {
	Group string `json:"group"`
	// Dir is its data directory, in which it does not start unless the restore leaves its data in
	// use. It is empty if the directory could not be marked.
	Dir    string `json:"dir,omitempty"`
	Reason string `json:"reason"`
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
				g := archiveFlags{url: f.url, cluster: cmp.Or(f.cluster, l.Cluster), group: l.Group, keyFile: f.keyFile, generation: f.generation}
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

// restorePlan divides the groups of a node into those to restore and those to leave out.
type restorePlan struct {
	selected []restoreTarget
	omitted  []omittedGroup
	// whole is set if the node is restored as a whole, and not one chosen group.
	whole bool
	// outdated are the omitted groups whose former data must not serve beside the restored ones.
	// There are none if the operator has named a group.
	outdated []restoreTarget
	// misplaced is the usual directory of a group that is restored to another one, or "".
	misplaced string
}

// planRestore selects the groups. A recovery target that is not a time concerns a single group.
func (a *app) planRestore(all []restoreTarget, o *restore.Options) (p restorePlan, err error) {
	only := a.group
	if only == "" && len(all) == 1 && a.hasNode() {
		only = all[0].archive.group
	} else if only == "" && (o.ToLSN != 0 || o.Epoch != 0 || o.Backup != "") {
		only = config.DefaultGroup
	}
	nodeDir := o.Dir
	if only != "" && filepath.Base(o.Dir) == datadir.GroupDirPrefix+only {
		nodeDir = filepath.Dir(o.Dir)
	}
	mayMark := nodeDir == o.Dir || restore.IsNodeDir(nodeDir)
	var names []string
	for _, g := range all {
		names = append(names, g.archive.group)
		left := omittedGroup{g.archive.group, groupDir(nodeDir, g.archive.group), "it was not selected"}
		switch {
		case g.archive.group == only:
			if left.Dir != o.Dir && len(all) > 1 {
				p.misplaced = left.Dir
			}
			g.dir = o.Dir
			p.selected = append(p.selected, g)
			continue
		case g.archive.url == "":
			left.Reason = "it has no archive"
		case only == "":
			p.selected = append(p.selected, g)
			continue
		}
		if !mayMark || only != "" && left.Dir == o.Dir {
			left.Dir = ""
		}
		p.omitted = append(p.omitted, left)
		if a.group == "" && left.Dir != "" {
			p.outdated = append(p.outdated, restoreTarget{g.archive, left.Dir})
		}
	}
	switch {
	case len(p.selected) == 0 && only != "":
		return p, usageError("there is no group %s to restore; use --group with one of %v", only, names)
	case len(p.selected) == 0 || p.selected[0].archive.url == "":
		return p, usageError(noArchiveMessage)
	}
	// The default group comes first, so that its failure leaves the others as they are.
	if i := slices.IndexFunc(p.selected, func(g restoreTarget) bool { return g.dir == o.Dir }); i > 0 {
		p.selected[0], p.selected[i] = p.selected[i], p.selected[0]
	}
	p.whole = only == ""
	return p, nil
}

// markPending makes sure that no group that is yet to be restored begins to serve an empty state
// (R26).
func (p *restorePlan) markPending() error {
	dirs := []string{p.misplaced}
	for _, g := range p.selected[1:] {
		dirs = append(dirs, g.dir)
	}
	for _, g := range p.omitted {
		dirs = append(dirs, g.Dir)
	}
	for _, dir := range slices.DeleteFunc(dirs, func(dir string) bool { return dir == "" }) {
		if err := restore.MarkOmitted(dir); err != nil {
			return err
		}
	}
	return nil
}

// markOutdated keeps the former data of the given groups from serving beside a restored group.
func markOutdated(o restore.Options, groups []restoreTarget) error {
	for _, g := range groups {
		o.Dir, o.WithNode = g.dir, true
		if err := restore.MarkOutdated(o); err != nil {
			return err
		}
	}
	return nil
}

// restoreGroups restores the selected groups. An additional group that fails is left out, and does
// not stop the others. The error is nil if it only had nothing to restore, or keeps its data.
func (a *app) restoreGroups(ctx context.Context, o restore.Options, p restorePlan) (out nodeRestore, failed error) {
	out.Omitted = p.omitted
	var marked bool
	var lastReason error
	for i, g := range p.selected {
		run := o
		run.BeforeInstall = func() error { return markOutdated(o, slices.Concat(p.selected[i+1:], p.outdated)) }
		run.Dir, run.Group, run.WithNode = g.dir, g.archive.group, p.whole && g.dir != o.Dir
		if len(p.selected) > 1 {
			a.showProgress(admin.Event{Message: "group " + run.Group})
		}
		err := prepareRestore(ctx, &run, g.archive)
		if err == nil && !marked {
			marked, err = true, p.markPending()
		}
		var r restore.Result
		if err == nil {
			r, err = restore.Run(ctx, run)
		}
		if err == nil {
			out.Groups = append(out.Groups, r)
			out.Result = out.Groups[0]
			continue
		}
		if !run.WithNode || ctx.Err() != nil {
			return out, err
		}
		lastReason = fmt.Errorf("group %s: %w", run.Group, err)
		if !errors.Is(err, restore.ErrNothingArchived) && !errors.Is(err, restore.ErrNotEmpty) && err != restore.ErrRestoredSeparately {
			failed = cmp.Or(failed, lastReason)
		}
		out.Omitted = append(out.Omitted, omittedGroup{run.Group, run.Dir, err.Error()})
		failed = cmp.Or(failed, restore.MarkOmitted(run.Dir))
	}
	if len(out.Groups) == 0 {
		return out, cmp.Or(failed, lastReason)
	}
	return out, failed
}

// prepareRestore opens the archive of a group, and checks its directory.
func prepareRestore(ctx context.Context, o *restore.Options, f archiveFlags) (err error) {
	if o.Archive, err = archive.Open(ctx, f.options()); errors.Is(err, archive.ErrNotFound) {
		return fmt.Errorf("%w: %w", restore.ErrNothingArchived, err)
	} else if err != nil {
		return err
	}
	return restore.CheckDir(*o)
}

func omittedText(w io.Writer, omitted []omittedGroup, misplaced string) {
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
