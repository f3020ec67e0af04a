package keys

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"repld/internal/operate/admin"
	"repld/internal/operate/cmdline"
	"repld/internal/recovery"
	"repld/internal/recovery/predicate"
	"repld/wal"
)

// Options are the operator's request. The fields up to HasStart are the flags of those names.
type Options struct {
	admin.RestoreTarget
	Patterns                     []string
	Databases                    []int
	Plan, Force                  bool
	Replace, Routine             bool
	Resume                       Starts
	Through                      wal.LSN
	AfterByGroup, ThroughByGroup map[string]wal.LSN
	Until                        time.Time
	HasStart                     bool // --since or --after is given

	// Typed returns the command without some flags. WithTime also replaces its relative time, which
	// has meant FixedTime.
	Typed     func(without ...string) cmdline.Line
	WithTime  func(fixed string, without ...string) cmdline.Line
	FixedTime string

	AllNames bool // keep the names that the text leaves out
	Now      func() time.Time
	Progress func(admin.Event)
	Announce func(text string) // shows what the operator needs if this process is killed
}

func (o *Options) hasEnd() bool {
	return o.Through != 0 || o.ThroughByGroup != nil || !o.Until.IsZero()
}

// Run is one call of restore --keys.
type Run struct {
	Result        Result
	o             Options
	severalGroups bool     // the command covers more than one group of the node
	tooOld        []*Group // the commands keep them, so that their exit codes count them too
}

// New returns a run that has yet to be prepared.
func New(o Options) *Run { return &Run{o: o, Result: Result{Plan: o.Plan}} }

// Result is the JSON output.
type Result struct {
	Plan    bool     `json:"plan"`
	Groups  []*Group `json:"groups"`
	NoMatch []string `json:"no_match,omitempty"` // groups in which --before matches nothing
	TooOld  []string `json:"too_old,omitempty"`  // why each such group cannot go back so far
	// Others are those groups, and those whose matches all follow a deletion, with the keys that
	// they miss.
	Others  []*Group `json:"others,omitempty"`
	Command string   `json:"command,omitempty"` // carries out a plan, or resumes a run
	Undo    []string `json:"undo,omitempty"`    // commands that undo --replace
	Earlier []string `json:"earlier,omitempty"` // commands that get what the named keys lack
}

// Group is the part of one group.
type Group struct {
	Group  string          `json:"group"`
	Start  wal.Position    `json:"start"`
	Target admin.KeyTarget `json:"target"`
	Done   bool            `json:"done"`
	admin.RestoreKeysResult

	// CreatedKeys were created during the mistake, and are written.
	CreatedKeys []admin.ListedKey `json:"created_keys,omitempty"`

	client *admin.Client
	names  keyNames
}

// Prepare finds the mistake in each group, and changes nothing.
func (r *Run) Prepare(ctx context.Context, groups []admin.Group) error {
	r.severalGroups = len(groups) > 1
	if (r.o.hasEnd() || r.o.Routine) && !r.namesRemoval() {
		return admin.UsageErrorf("--routine, --through and --until need a --before that names a deletion or a flush")
	}
	if err := r.begin(ctx, groups); err != nil {
		return err
	}
	if err := r.findTargets(ctx); err != nil {
		return r.explainSlip(err, groups)
	}
	return cmp.Or(r.checkMatches(), r.checkConsent())
}

// Execute restores the keys, or plans that. It completes r.Result, also after an error.
func (r *Run) Execute(ctx context.Context) error {
	if !r.o.Plan {
		if r.o.Replace {
			r.o.Announce(r.describeUndo())
		}
		r.o.Announce(fmt.Sprintf("if this run is interrupted, resume it with:\n  %s", r.resumeCommand(r.Result.Groups)))
	}
	err := r.copyKeys(ctx)
	if err == nil {
		err = r.checkOthers(ctx)
	}
	for _, g := range r.Result.Groups {
		if r.o.Replace && r.canUndo(g) {
			r.Result.Undo = append(r.Result.Undo, r.undoCommand(g))
		}
	}
	if err != nil {
		return r.explainInterruption(err)
	}
	if !r.o.Plan {
		r.Result.Earlier = r.earlierCommands()
	} else if r.inAnyGroup(hasKeys) {
		r.Result.Command = r.resumeCommand(r.Result.Groups).String()
	}
	return nil
}

// HasWritten reports whether the run has changed a key.
func (r *Run) HasWritten() bool {
	return !r.o.Plan && r.inAnyGroup(func(g *Group) bool { return g.Restored+g.Replaced > 0 })
}

// Succeeded reports whether a run has undone the mistake, or a plan has a command.
func (r *Run) Succeeded() bool {
	isIncomplete := slices.ContainsFunc(r.allGroups(), needsAttention) || r.onlyExpired() || r.Result.TooOld != nil
	return r.inAnyGroup(hasKeys) && (r.o.Plan || !isIncomplete)
}

// onlyExpired reports whether keys have expired, and none is back, as after a wrong EXPIRE.
func (r *Run) onlyExpired() bool {
	return r.inAnyGroup(func(g *Group) bool { return g.Expired > 0 }) &&
		!r.inAnyGroup(func(g *Group) bool { return g.Back+g.Restored+g.Replaced > 0 })
}

// namesRemoval reports whether --before names a deletion or a flush.
func (r *Run) namesRemoval() bool {
	mistake, err := predicate.Parse(r.o.Before)
	return err == nil && mistake.NamesRemovals()
}

func (r *Run) inAnyGroup(holds func(*Group) bool) bool {
	return slices.ContainsFunc(r.Result.Groups, holds)
}

// allGroups includes those that are only checked.
func (r *Run) allGroups() []*Group { return slices.Concat(r.Result.Groups, r.Result.Others) }

func needsAttention(g *Group) bool {
	named := g.notReturned() + g.Missed + g.Shrunk + g.Emptied + g.Outdated
	return named > 0 || g.Target.MoreOutdated || g.OtherFlush || g.Unnoted
}

func (g *Group) notReturned() uint64 { return g.Differs + g.Written + g.Deleted }

func hasKeys(g *Group) bool { return g.KeyCounts != admin.KeyCounts{} }

// begin selects the groups, and takes the start of the run in all of them at once.
func (r *Run) begin(ctx context.Context, groups []admin.Group) error {
	if r.severalGroups && (r.o.ToLSN != 0 || r.o.After != 0 || r.o.Through != 0) {
		return admin.UsageErrorf("each group has its own LSNs: add --group NAME, or use --to-time, --since or --until")
	}
	_, err := onlyGroups(slices.Clone(groups), "--through", r.o.ThroughByGroup) // it selects none
	if err == nil {
		groups, err = onlyGroups(groups, "--after", r.o.AfterByGroup)
	}
	if err == nil {
		groups, err = onlyGroups(groups, "--resume", r.o.Resume)
	}
	if err != nil {
		return err
	}
	starts, errs := admin.StartKeyRestore.CallGroups(ctx, groups, admin.None{})
	for i, g := range groups {
		if errs[i] != nil && r.severalGroups {
			errs[i] = fmt.Errorf("%w; see replctl status, or restore each other group with --group", errs[i])
		}
		if errs[i] != nil {
			return r.inGroup(g.Name, errs[i])
		}
		r.Result.Groups = append(r.Result.Groups,
			&Group{Group: g.Name, Start: cmp.Or(r.o.Resume[g.Name], starts[i]), client: g.Client})
	}
	return nil
}

// onlyGroups returns the groups that the value of a flag names, or all if it is nil.
func onlyGroups[V any](groups []admin.Group, flag string, named map[string]V) ([]admin.Group, error) {
	for name := range named {
		if !slices.ContainsFunc(groups, func(g admin.Group) bool { return g.Name == name }) {
			return nil, admin.UsageErrorf("%s names group %s, which does not exist or is not selected", flag, name)
		}
	}
	return slices.DeleteFunc(groups, func(g admin.Group) bool {
		_, ok := named[g.Name]
		return named != nil && !ok
	}), nil
}

func (r *Run) inGroup(name string, err error) error {
	if !r.severalGroups || err == nil {
		return err
	}
	return fmt.Errorf("group %s: %w", name, err)
}

func (r *Run) progressOf(g *Group) func(admin.Event) {
	return func(e admin.Event) {
		if e.Keys != nil {
			g.names.add(e.Keys.Keys, !r.o.AllNames)
			return
		}
		if r.severalGroups {
			e.Message = g.Group + ": " + e.Message
		}
		r.o.Progress(e)
	}
}

func (r *Run) checkConsent() error {
	if !r.o.Replace || r.o.Force || r.o.Plan {
		return nil
	}
	which := "matching key that had another at the target"
	if r.namesRemoval() {
		which = "key that the mistake has removed and that was written again"
	}
	if r.endIsInDoubt() { // the command below would fix that end
		which += "; " + endInDoubt
	}
	return admin.RefusedErrorf("nothing was changed: --replace LOSES THE PRESENT VALUE of each %s; "+
		"--plan lists them\n%s\nto consent, run:\n  %s", which, r.describeUndo(), r.resumeCommand(r.Result.Groups))
}

func (r *Run) requestOf(g *Group) admin.RestoreKeysRequest {
	t := g.Target
	req := admin.RestoreKeysRequest{
		Keys: r.o.Patterns, Databases: t.Databases, LSN: t.LSN, Hash: t.Hash,
		Start: g.Start, Replace: r.o.Replace, Plan: r.o.Plan,
	}
	req.Revision = admin.KeyRestoreRevision
	req.Before = r.o.Before
	if r.namesRemoval() {
		req.Through = t.Mistake.LastLSN
		// Each session that has come and gone since would return, and nobody has seen a plan (R36).
		req.RefuseCreated = r.endIsInDoubt() && !r.o.Plan
		req.Scope = r.o.Databases
		req.Routine = r.o.Routine
		req.DeletionsSince = r.deletionsSince()
		if t.Earlier != nil {
			req.MatchesSince = t.Earlier[0].First
		}
	}
	return req
}

// deletionsSince returns the time from which every deletion counts, in all groups.
func (r *Run) deletionsSince() time.Time { return r.bursts()[0].First.Add(-recovery.LookBack) }

// call sends the request of a group, and stores its result.
func (r *Run) call(ctx context.Context, g *Group, req admin.RestoreKeysRequest) (err error) {
	g.RestoreKeysResult, err = admin.RestoreKeys.Call(ctx, g.client, req, r.progressOf(g))
	if admin.IsUnknownRequest(err) { // a node of release 0.9.0 takes a pop for a deletion
		req.DeletionsSince = time.Time{}
		g.RestoreKeysResult, err = admin.RestoreKeys.Call(ctx, g.client, req, r.progressOf(g))
		g.Unnoted = true
	}
	g.takeNames()
	g.Done = err == nil
	return r.inGroup(g.Group, err)
}

// copyKeys restores one group after the other, so that a node has one scratch copy at a time.
func (r *Run) copyKeys(ctx context.Context) error {
	for _, g := range slices.Clone(r.Result.Groups) {
		switch err := r.call(ctx, g, r.requestOf(g)); {
		case admin.ReasonOf(err) == admin.ReasonTargetTooOld && len(r.Result.Groups) > 1:
			r.addTooOld(g, err)
			r.Result.Groups = slices.DeleteFunc(r.Result.Groups, func(other *Group) bool { return other == g })
		case err != nil:
			return err
		}
	}
	return nil
}

func (r *Run) addTooOld(g *Group, err error) {
	r.tooOld = append(r.tooOld, g)
	r.Result.TooOld = append(r.Result.TooOld, err.Error())
}

// checkOthers finds the keys that have lost something in the groups outside the series.
func (r *Run) checkOthers(ctx context.Context) error {
	if r.o.Routine || r.Result.Others == nil || r.Result.Groups == nil {
		return nil
	}
	for _, g := range r.Result.Others {
		req := admin.RestoreKeysRequest{
			Keys: r.o.Patterns, LSN: g.Start.LSN, Start: g.Start, Plan: true, Revision: admin.KeyRestoreRevision,
			Before: r.o.Before, Scope: r.o.Databases, OnlyCheck: true,
			MatchesSince: r.matchesSince(), DeletionsSince: r.deletionsSince(),
		}
		if err := r.call(ctx, g, req); err != nil {
			return err
		}
	}
	return nil
}

// explainInterruption adds the command that proceeds to the error of a run.
func (r *Run) explainInterruption(err error) error {
	// A finished group stays in the command if it is incomplete, or that would exit with 0.
	left := slices.DeleteFunc(slices.Clone(r.Result.Groups), func(g *Group) bool { return g.Done && !needsAttention(g) })
	if !r.inAnyGroup(func(g *Group) bool { return !g.Done }) {
		// A check has failed, which needs the mistake.
		left = r.Result.Groups
	}
	switch reason := admin.ReasonOf(err); {
	case r.o.Plan, reason == admin.ReasonTargetTooOld:
		return err
	case reason == admin.ReasonCreatedKeys:
		return fmt.Errorf("%w; %s\nto see those keys, run:\n  %s", err, endInDoubt, r.newPlanCommand())
	case reason == admin.ReasonNotResumable:
		return fmt.Errorf("%w\na new run restores the keys that have not returned yet, and names those that were "+
			"removed again:\n  %s", err, r.exactCommand("resume").With("--plan"))
	}
	r.Result.Command = r.resumeCommand(left).String()
	return fmt.Errorf("%w\nto resume, so that no key returns twice, run:\n  %s", err, r.Result.Command)
}
