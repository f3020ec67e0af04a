package restore

import (
	"cmp"
	"context"
	"fmt"
	"path/filepath"
	"slices"

	"repld/internal/base/platform"
	"repld/internal/group/restore/rules"
	"repld/internal/kv/layout"
	"repld/internal/operate/aclfile"
	"repld/internal/operate/admin"
	"repld/internal/restore/builder"
	"repld/internal/restore/copies"
)

// Scope says which copies a restore on a stopped node replaces.
type Scope int

// The scopes.
const (
	// WholeCluster is this machine's part of a command that runs on all of them.
	WholeCluster Scope = iota
	// OneNode gives this node the copy. The other members keep theirs until it is committed.
	OneNode
)

// stoppedRun is a command on a stopped node.
type stoppedRun struct {
	Options
	scope  Scope
	groups []*stoppedGroup
	out    Result
	hidden map[string][]string // by ACL file that has been compared with a copy
}

// stoppedGroup is a group on that node.
type stoppedGroup struct {
	*job
	restoredBy string // "" on a node that has joined later, and knows only that it is another one
	givenUp    bool   // the local copy has writes that will not be recovered
	leftBehind []string
	result     GroupResult
}

func (g *stoppedGroup) isOwn() bool { return g.restoredBy == g.config.Node }

// Stopped leaves copies and their requests in the directories of a stopped node. It moves no data
// until every group has passed its checks, and can be interrupted and repeated at any point.
func Stopped(ctx context.Context, o Options, scope Scope) (Result, error) {
	r := newStoppedRun(o, scope)
	defer r.cleanUp()
	if err := r.prepare(ctx); err != nil {
		return Result{}, o.allConsents(err, func(o Options) error { return o.checkStoppedNode(ctx, scope) })
	}
	if o.Plan {
		return r.out, nil
	}
	err := r.replace()
	if err != nil && len(r.out.Groups)+len(r.out.Others) > 0 {
		err = fmt.Errorf("%w; other groups are done, so repeat the command with --force, "+
			"or with --group for each remaining one", err)
	}
	return r.out, err
}

func newStoppedRun(o Options, scope Scope) *stoppedRun {
	if scope == WholeCluster {
		// Never nil, because --force would then give up any machine that starts late.
		o.GiveUp = append([]string{}, o.GiveUp...)
	}
	r := &stoppedRun{Options: o, scope: scope, hidden: map[string][]string{}}
	r.out = Result{Groups: []GroupResult{}, GivenUp: map[string]uint64{}}
	return r
}

// checkAll selects the groups, and refuses what can be refused before any copy is built.
func (r *stoppedRun) checkAll(ctx context.Context) (omitted []OmittedGroup, _ error) {
	jobs, omitted, err := r.selectGroups()
	if err != nil {
		return nil, err
	}
	if err := r.checkStopped(ctx); err != nil {
		return nil, err
	}
	for _, j := range jobs {
		g := &stoppedGroup{job: j, restoredBy: j.config.Node}
		if r.scope == WholeCluster {
			g.restoredBy = r.Process.RestoringNode(j.config)
		}
		if err := r.check(ctx, g); err != nil {
			return nil, j.withGroup(err)
		}
		r.groups = append(r.groups, g)
	}
	return omitted, nil
}

func (r *stoppedRun) prepare(ctx context.Context) error {
	omitted, err := r.checkAll(ctx)
	if err != nil {
		return err
	}
	for _, own := range []bool{true, false} { // an own copy may make another one unnecessary
		for _, g := range r.groups {
			if g.isOwn() != own || g.copy.Archive == nil {
				continue
			}
			if err := r.build(ctx, g); err != nil {
				return g.withGroup(err)
			}
		}
	}
	if first := r.groups[0].job; first.copy.Archive != nil {
		r.out.Omitted, err = r.unconfigured(ctx, first)
	}
	r.out.Omitted = append(r.out.Omitted, omitted...)
	return err
}

// build builds the copy of an own group. For any other, it checks the target, and builds a copy
// only for a plan, or if this machine needs the names of its users.
func (r *stoppedRun) build(ctx context.Context, g *stoppedGroup) error {
	r.Progress("group "+g.config.Group, 0)
	buildIn := func(dir string) error {
		built, err := g.build(ctx, dir)
		if err != nil {
			return err
		}
		g.result = g.newResult(built)
		return r.describe(ctx, g, dir)
	}
	aclPath := ACLFileOf(r.Process, g.config)
	_, compared := r.hidden[aclPath]
	switch {
	case r.Plan:
		g.copy.Reserve = int64(r.Process.Disk.Reserve)
		err := g.withScratch(buildIn)
		g.result.Node = g.restoredBy
		r.out.Groups = append(r.out.Groups, g.result)
		return err
	case g.isOwn():
		if err := builder.MarkOmitted(r.FS, g.dirs.Data); err != nil {
			return err
		}
		return buildIn(g.dirs.Staging())
	case aclPath != "" && !compared:
		return g.withScratch(buildIn)
	}
	return g.checkTargetOf(ctx, g.config.Group)
}

// describe finds what the copy in dir gives up, as far as the archive and the local log show.
func (r *stoppedRun) describe(ctx context.Context, g *stoppedGroup, dir string) error {
	req := g.record.Request
	// Opening the group, or the check of the local copy, reports damage.
	query := copies.QueryFor(*req)
	query.Skip = g.result.Position.LSN
	local, _ := g.dirs.DescribeClosed(g.dirs.Data, copies.Scan{Query: query})
	facts := rules.Facts{
		RestoreRequest: *req, Group: g.config.Group, Content: g.record.Content, End: g.result.Position,
		Machines: []rules.Machine{{Node: g.config.Node, Answer: rules.Answer{Copies: []rules.Copy{local}}}},
		Closed:   !g.givenUp,
	}
	path := ACLFileOf(r.Process, g.config)
	file, err := copies.ReadACLFile(path)
	if err == nil && g.isOwn() {
		err = g.keepNewestUsers(ctx, &facts, file, dir)
	}
	if err != nil {
		return err
	}
	undone := facts.Undone()
	if replaced, _ := facts.ReplacedLog(); replaced == "" { // the local copy is of another history
		undone = rules.Append(undone, local.Undone)
	}
	kept := facts.KeptUsers().Changes
	b := &admin.Branch{
		Fork: g.result.Position.LSN, Writes: undone.Writes, LeftBehind: g.leftBehind,
		Logins:   g.record.Content.Logins(undone, kept, file),
		Settings: undone.Settings, StateVersion: undone.StateVersion,
	}
	g.result.Branch = b
	if r.scope == WholeCluster {
		content := g.record.Content.With(kept)
		if b.Logins.Archived, err = content.Hidden(g.config.Node, file, nil); err != nil {
			return err
		}
		r.hidden[path] = union(r.hidden[path], b.Logins.Archived)
		err = r.listUsers(cmp.Or(path, g.config.Client.ACLFile), b.Logins, content)
	}
	return cmp.Or(err, g.record.Content.CheckServed(undone))
}

// keepNewestUsers records the newest users for the start of the node, or refuses the restore. That
// start does not read the local copy if it is given up or of a later history, and must not refuse
// what this command has accepted.
func (g *stoppedGroup) keepNewestUsers(
	ctx context.Context, facts *rules.Facts, file rules.ACLFile, dir string,
) error {
	_, local := facts.ReplacedLog()
	facts.Newest = rules.NewestUsers{End: local.End, Rows: local.UserRows}
	if g.lacksNewestUsers(facts.CheckKeptUsers(file)) {
		facts.Newest = g.readNewestUsers(ctx, dir)
	}
	if facts.Newest.Rows != nil {
		g.record.Newest = facts.Newest
		g.copy.Files[rules.RecordFile] = g.record.Encode()
	}
	return cmp.Or(context.Cause(ctx), facts.CheckKeptUsers(file))
}

// listUsers says where the logins come from once the group has the given content.
func (r *stoppedRun) listUsers(path string, logins admin.LoginChanges, content rules.Content) error {
	file, err := aclfile.Read(path)
	if err != nil {
		return err
	}
	out := &r.out
	out.ArchivedUsers = union(out.ArchivedUsers, logins.Archived)
	archived := func(name string) bool { return slices.Contains(out.ArchivedUsers, name) }
	overrides := layout.ParseOverrides(content.UserRows[layout.OverridesUser])
	inForce := slices.DeleteFunc(file.Users(), func(name string) bool {
		_, overridden := overrides[name]
		// The operator's line always holds.
		isOperator := name == "operator" && slices.Contains(file.Users(), "default")
		return overridden && !isOperator
	})
	out.FileUsers = slices.DeleteFunc(union(out.FileUsers, inForce), archived)
	remains := func(name string) bool { return !slices.Contains(logins.Ended, name) }
	out.DisabledUsers = union(out.DisabledUsers, slices.DeleteFunc(file.Disabled(), remains))
	return nil
}

// replace first marks all groups, so that none starts on its former data beside a restored one
// (R26).
func (r *stoppedRun) replace() error {
	for _, g := range r.groups {
		if err := builder.MarkOmitted(r.FS, g.dirs.Data); err != nil {
			return err
		}
		if err := builder.MarkOutdated(g.copy); err != nil {
			return err
		}
	}
	for path, names := range r.hidden {
		if err := aclfile.DisableUsers(path, names); err != nil {
			return err
		}
	}
	for _, g := range r.groups {
		if err := r.replaceGroup(g); err != nil {
			return g.withGroup(err)
		}
	}
	return nil
}

func (r *stoppedRun) replaceGroup(g *stoppedGroup) (err error) {
	var aside string
	if g.isOwn() {
		aside, err = builder.Install(g.copy, g.dirs.Staging())
	} else {
		g.copy.Files = nil
		aside, err = builder.Vacate(g.copy)
	}
	switch {
	case err != nil:
		return err
	case g.isOwn():
		g.result.Aside = aside
		r.out.Groups = append(r.out.Groups, g.result)
	default:
		r.out.Others = append(r.out.Others, OtherGroup{g.config.Group, g.restoredBy, aside})
	}
	if !g.givenUp {
		return nil
	}
	l, err := rules.ReadLedger(r.FS, g.dirs.Ledger())
	if err != nil {
		return err
	}
	l.GivenUp = append(l.GivenUp, filepath.Base(aside))
	defer platform.InheritOwner(g.dirs.Ledger())
	return rules.WriteLedger(r.FS, g.dirs.Ledger(), l)
}

// cleanUp leaves the directories to the node's user, whose start reports what has failed here.
func (r *stoppedRun) cleanUp() {
	if r.Plan {
		return
	}
	for _, g := range r.groups {
		_ = g.discard(g.dirs.Staging())
		_ = builder.InheritOwner(g.dirs.Data)
	}
}
