package restore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"

	"repld/internal/archive"
	"repld/internal/base/datadir"
	"repld/internal/base/privatefs"
	"repld/internal/restore/builder"
)

// Target is one group of a node that is being restored.
type Target struct {
	Archive archive.Options // its URL is empty if the group has no archive
	Dir     string
}

// OmittedGroup is a group that a restore has left out.
type OmittedGroup struct {
	Group string `json:"group"`
	// Dir is its data directory, in which it does not start unless the restore leaves its data in
	// use. It is empty if the directory could not be marked.
	Dir    string `json:"dir,omitempty"`
	Reason string `json:"reason"`
}

// NodeResult is the result of [CopyPlan.Run].
type NodeResult struct {
	builder.Result                  // of the default group, or else of the first
	Groups         []builder.Result `json:"groups"`
	Omitted        []OmittedGroup   `json:"omitted,omitempty"`
}

// GroupDir returns the directory of a group in the data directory of a node.
func GroupDir(nodeDir, group string) string {
	if group == datadir.DefaultGroup {
		return nodeDir
	}
	return filepath.Join(nodeDir, datadir.GroupDirPrefix+group)
}

// CopyPlan divides the groups of a node into those to restore under another name, and those to
// leave out.
type CopyPlan struct {
	selected []Target
	omitted  []OmittedGroup
	// whole is set if the node is restored as a whole, and not one chosen group.
	whole bool
	// outdated are the omitted groups whose former data must not serve beside the restored ones.
	// There are none if the operator has named a group.
	outdated []Target
	// Misplaced is the usual directory of a group that is restored to another one, or "".
	Misplaced string
}

// Selection chooses the groups to restore. The zero value chooses all.
type Selection struct {
	Group string // the only group to restore
	// Named is set if the operator has named Group. The other groups may then keep their data in
	// use.
	Named bool
}

// ErrNoArchive means that the first group to restore has no archive.
var ErrNoArchive = errors.New("no archive specified")

// NewCopyPlan selects the groups to restore to dir. It changes nothing.
func NewCopyPlan(all []Target, dir string, s Selection) (p CopyPlan, err error) {
	only := s.Group
	nodeDir := dir
	if only != "" && filepath.Base(dir) == datadir.GroupDirPrefix+only {
		nodeDir = filepath.Dir(dir)
	}
	mayMark := nodeDir == dir || builder.IsNodeDir(nodeDir)
	var names []string
	for _, g := range all {
		names = append(names, g.Archive.Group)
		left := OmittedGroup{g.Archive.Group, GroupDir(nodeDir, g.Archive.Group), "it was not selected"}
		switch {
		case g.Archive.Group == only:
			if left.Dir != dir && len(all) > 1 {
				p.Misplaced = left.Dir
			}
			g.Dir = dir
			p.selected = append(p.selected, g)
			continue
		case g.Archive.URL == "":
			left.Reason = "it has no archive"
		case only == "":
			p.selected = append(p.selected, g)
			continue
		}
		if !mayMark || only != "" && left.Dir == dir {
			left.Dir = ""
		}
		p.omitted = append(p.omitted, left)
		if !s.Named && left.Dir != "" {
			p.outdated = append(p.outdated, Target{g.Archive, left.Dir})
		}
	}
	switch {
	case len(p.selected) == 0 && only != "":
		return p, fmt.Errorf("there is no group %s to restore; use --group with one of %v", only, names)
	case len(p.selected) == 0 || p.selected[0].Archive.URL == "":
		return p, ErrNoArchive
	}
	// The default group comes first, so that its failure leaves the others as they are.
	if i := slices.IndexFunc(p.selected, func(g Target) bool { return g.Dir == dir }); i > 0 {
		p.selected[0], p.selected[i] = p.selected[i], p.selected[0]
	}
	p.whole = only == ""
	return p, nil
}

// SourceCluster returns the cluster whose archive is restored.
func (p *CopyPlan) SourceCluster() string { return p.selected[0].Archive.Cluster }

// markPending makes sure that no group that is yet to be restored begins to serve an empty state
// (R26).
func (p *CopyPlan) markPending() error {
	dirs := []string{p.Misplaced}
	for _, g := range p.selected[1:] {
		dirs = append(dirs, g.Dir)
	}
	for _, g := range p.omitted {
		if g.Dir == "" { // it has no place in this directory
			continue
		}
		if err := builder.MarkUnselected(privatefs.Default, g.Dir); err != nil {
			return err
		}
	}
	for _, dir := range slices.DeleteFunc(dirs, func(dir string) bool { return dir == "" }) {
		if err := builder.MarkOmitted(privatefs.Default, dir); err != nil {
			return err
		}
	}
	return nil
}

// markAllOutdated keeps the former data of the given groups from serving beside a restored group.
func markAllOutdated(o builder.Options, groups []Target) error {
	for _, g := range groups {
		o.Dir, o.WithNode = g.Dir, true
		if err := builder.MarkOutdated(o); err != nil {
			return err
		}
	}
	return nil
}

// Run restores the selected groups. An additional group that fails is left out, and does
// not stop the others. The error is nil if it only had nothing to restore, or keeps its data.
func (p *CopyPlan) Run(ctx context.Context, o builder.Options) (out NodeResult, failed error) {
	out.Omitted = p.omitted
	var marked bool
	var lastReason error
	for i, g := range p.selected {
		run := o
		run.BeforeInstall = func(builder.Result) error { return markAllOutdated(o, slices.Concat(p.selected[i+1:], p.outdated)) }
		run.Dir, run.Group, run.WithNode = g.Dir, g.Archive.Group, p.whole && g.Dir != o.Dir
		if len(p.selected) > 1 && o.Progress != nil {
			o.Progress("group "+run.Group, 0)
		}
		err := builder.Prepare(ctx, &run, g.Archive)
		if err == nil && !marked {
			marked, err = true, p.markPending()
		}
		var r builder.Result
		if err == nil {
			r, err = builder.Run(ctx, run)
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
		if !errors.Is(err, builder.ErrNothingArchived) && !errors.Is(err, builder.ErrNotEmpty) && err != builder.ErrRestoredSeparately {
			failed = cmp.Or(failed, lastReason)
		}
		out.Omitted = append(out.Omitted, OmittedGroup{run.Group, run.Dir, err.Error()})
		failed = cmp.Or(failed, builder.MarkOmitted(privatefs.Default, run.Dir))
	}
	if len(out.Groups) == 0 {
		return out, cmp.Or(failed, lastReason)
	}
	return out, failed
}

// Sources returns the archives of the selected groups.
func (p CopyPlan) Sources() (all []archive.Options) {
	for _, t := range p.selected {
		all = append(all, t.Archive)
	}
	return all
}
