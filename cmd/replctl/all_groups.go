package main

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"

	"github.com/spf13/cobra"

	"repld/internal/operate/admin"
	"repld/internal/operate/config"
)

// A command that concerns one group finds it in --group, or else takes the only group or the one
// named default. If there is none, it returns a groupNeededError before it has done anything. A
// read-only command is then repeated for each group, and any other asks for --group.
// [app.forEachGroup] repeats a command even if there is a default group.
//
// [allGroups] does all repeating: it runs the command line again with --group, so no state passes
// from one group to the next. A command that combines the groups' answers gets them by
// [admin.Visit].

// groupNeededError says that a command cannot choose among several groups.
type groupNeededError struct {
	groups    []string
	elsewhere []string // those of groups whose data is known not to be on the local node
}

func (e *groupNeededError) Error() string {
	return "specify one of the groups with --group NAME: " + strings.Join(e.groups, ", ")
}

// requireGroup returns a groupNeededError unless requests of c reach a group.
func (a *app) requireGroup(ctx context.Context, c *admin.Client) error {
	names, _ := a.groupsToVisit(ctx, c) // the request itself reports an unreachable node
	if len(names) < 2 || slices.Contains(names, config.DefaultGroup) {
		return nil
	}
	return &groupNeededError{groups: names}
}

// coverage says how a read-only command covers all groups.
type coverage struct {
	run func(*allGroups) (code int)
	// unless lists the flags with which the command changes something, or concerns one group.
	unless []string
	only   string // if set, the command is read-only only with this flag
	node   bool   // an argument names a node, so only that node's groups are covered
	local  bool   // the command needs the group's data on the local node
}

// coverages lists the read-only commands by their path.
func coverages() map[string]coverage {
	sections, lines, search := (*allGroups).inSections, (*allGroups).inLines, (*allGroups).search
	return map[string]coverage{
		"backup generations": {run: sections},

		"backup list":     {run: sections},
		"checkpoints":     {run: sections, node: true, unless: []string{"create"}},
		"diverged export": {run: search},
		"diverged list":   {run: sections},
		"events":          {run: lines},
		"export":          {run: sections},
		"history":         {run: sections},
		"import":          {run: sections, only: "status"},
		"log dump":        {run: lines, local: true},
		"log grep":        {run: lines, local: true},
		"receipt check":   {run: search},
		"salvage list":    {run: (*allGroups).listSalvages},
		"salvage show":    {run: search},
		"usage":           {run: sections, node: true},
		"verify":          {run: (*allGroups).verify, unless: []string{"repair-from", "repair-keys"}},
		"watch":           {run: lines, local: true, unless: []string{"from"}},
	}
}

// allGroups repeats a command line for several groups.
type allGroups struct {
	*app
	ctx     context.Context
	groups  []string
	endless bool           // the command runs until it is interrupted
	results map[string]any // by group, after [allGroups.sections]
}

// withoutGroup handles a command that has returned needed.
func (a *app) withoutGroup(
	ctx context.Context, cmd *cobra.Command, needed *groupNeededError,
) error {
	flags := cmd.Flags()
	inUse := flagsInUse(flags)
	c, readOnly := coverages()[strings.TrimPrefix(cmd.CommandPath(), cmd.Root().Name()+" ")]
	switch {
	case flags.Lookup("all") != nil:
		return fmt.Errorf("%w; or use --all", needed)
	case !readOnly || a.group != "" || slices.ContainsFunc(c.unless, inUse),
		c.only != "" && !inUse(c.only):
		return needed
	}
	all := &allGroups{app: a, ctx: ctx, groups: needed.groups}
	all.endless = cmd.Name() == "watch" || inUse("follow")
	if c.local && len(needed.elsewhere) > 0 {
		all.groups = slices.DeleteFunc(all.groups, func(g string) bool { return slices.Contains(needed.elsewhere, g) })
		fmt.Fprintf(a.err, "replctl: this node has no data of %s; see replctl slots status for their nodes\n", strings.Join(needed.elsewhere, ", "))
	}
	if c.node && flags.NArg() > 0 {
		err := a.withNode(ctx, func(ctx context.Context, node *admin.Client) (err error) {
			all.groups, err = groupsOfMember(ctx, node, all.groups, flags.Arg(0))
			return err
		})
		if err != nil {
			return err
		}
	}
	if len(all.groups) == 0 {
		return usageError("the node has the data of no group")
	}
	return exitSilently(c.run(all))
}

// groupFunc is the part of a command that concerns the one group that c addresses.
type groupFunc = func(ctx context.Context, c *admin.Client) error

// forEachGroup is like withClient, but repeats the command for each group unless --group selects
// one. A failure does not stop the other groups. The first failure determines the exit code.
func (a *app) forEachGroup(ctx context.Context, fn groupFunc) error {
	return a.forEachGroupOf(ctx, "", fn)
}

// forEachGroupOf is like forEachGroup, but skips the sharded groups that lack member, if it is set.
func (a *app) forEachGroupOf(ctx context.Context, member string, fn groupFunc) error {
	return a.withNode(ctx, func(ctx context.Context, c *admin.Client) error {
		names, err := a.groupsToVisit(ctx, c)
		if err == nil && names == nil {
			return fn(ctx, c)
		}
		if err == nil && member != "" {
			names, err = groupsOfMember(ctx, c, names, member)
		}
		switch {
		case err != nil:
			return err
		case len(names) == 0:
			return usageError("%s is a member of no group; use replctl group move, or --group NAME",
				member)
		}
		all := &allGroups{app: a, ctx: ctx, groups: names}
		return exitSilently(cmp.Or(all.sections()...))
	})
}

// forEachShard is like forEachGroup in a sharded cluster, and like withClient in any other.
func (a *app) forEachShard(ctx context.Context, member string, fn groupFunc) error {
	if !a.isSharded(ctx) {
		return a.withClient(ctx, fn)
	}
	return a.forEachGroupOf(ctx, member, fn)
}

// hasGroupFlag reports whether the operator has selected a group.
func (a *app) hasGroupFlag() bool { return a.group != "" && !a.oneOfAll }

// appFor returns the app that runs the command for one group.
func (g *allGroups) appFor(out, errs io.Writer) *app {
	a := newApp(ioStreams{g.in, out, errs})
	a.oneOfAll, a.now = true, g.now
	return a
}

func (g *allGroups) runFor(a *app, group string) int {
	return a.run(g.ctx, append([]string{"--group", group}, g.args...))
}

// sections prints each group's result under a heading, or under its name in JSON and YAML. It
// returns the exit codes. A group that yields its [turn] gets a second heading after all others.
func (g *allGroups) sections() []int {
	g.results = map[string]any{}
	codes := make([]int, len(g.groups))
	var resumers []func()
	for i, group := range g.groups {
		g.printHeading(group)
		errs := g.terminal
		if g.format != formatTable {
			errs = &prefixWriter{to: errs, prefix: group + ": ", lock: new(sync.Mutex)}
		}
		a := g.appFor(g.rawOut, errs)
		a.byGroup = g.results
		a.turn = newTurn()
		exited := make(chan int)
		go func() { exited <- g.runFor(a, group) }()
		select {
		case codes[i] = <-exited:
		case <-a.turn.yielded:
			resumers = append(resumers, func() {
				g.printHeading(group)
				a.turn.resume()
				codes[i] = <-exited
			})
		}
	}
	for _, resume := range resumers {
		resume()
	}
	return append(codes, g.reportError(g.emit(g.results, func(io.Writer) {})))
}

func (g *allGroups) printHeading(group string) {
	if g.format == formatTable {
		fmt.Fprintf(g.out, "group %s:\n", group)
	}
}

// inSections is sections with the worst exit code.
func (g *allGroups) inSections() int { return slices.Max(g.sections()) }

// verify ends with the verdict on all groups, because that of the last one may be better.
func (g *allGroups) verify() int {
	codes := g.sections()
	worst := slices.Max(codes)
	var names, skipped []string
	for i, group := range g.groups {
		if codes[i] == worst {
			names = append(names, group)
		}
		report, _ := g.results[group].(verifyReport) // there is none after an error
		for _, n := range report.Nodes {
			if n.Skipped {
				skipped = append(skipped, n.Node+" in "+group)
			}
		}
	}
	verdict := verifyWord(worst) + ", for " + joinNames(names)
	if len(skipped) > 0 {
		verdict += "; skipped " + joinNames(skipped)
	}
	if g.format == formatTable {
		fmt.Fprintf(g.out, "\nverify: %s\n", verdict)
	}
	return worst
}

// inLines marks each line with its group. In JSON and YAML, that is the field group.
func (g *allGroups) inLines() int {
	var lock sync.Mutex
	var running sync.WaitGroup
	codes := make([]int, len(g.groups))
	for i, group := range g.groups {
		out := &prefixWriter{to: g.rawOut, lock: &lock}
		if g.format == formatTable {
			out.prefix = group + "  "
		}
		a := g.appFor(out, &prefixWriter{to: g.terminal, prefix: group + ": ", lock: &lock})
		if running.Go(func() { codes[i] = g.runFor(a, group) }); !g.endless {
			running.Wait()
		}
	}
	running.Wait()
	return slices.Max(codes)
}

// search is for an argument that only one group knows. It prints the result of that group.
func (g *allGroups) search() (code int) {
	type result struct {
		out, errs bytes.Buffer
		code      int
	}
	var found []string
	differing := 0
	results := map[string]*result{}
	for _, group := range g.groups {
		r := new(result)
		a := newApp(ioStreams{g.in, &r.out, &r.errs})
		if r.code, results[group] = g.runFor(a, group), r; r.code == exitOK || r.code == exitDegraded {
			found = append(found, group)
		} else if r.code == exitDifference {
			differing++
		}
	}
	switch len(found) {
	case 0:
		// Every wrong group differs, so that is an answer only if no group is left.
		if differing > 0 && differing < len(g.groups) {
			return g.reportError(fmt.Errorf("no group gives a definite answer; %w", &groupNeededError{groups: g.groups}))
		}
		return g.inSections()
	case 1:
		r := results[found[0]]
		fmt.Fprintf(g.err, "group %s:\n", found[0])
		_, _ = r.errs.WriteTo(g.terminal)
		_, err := r.out.WriteTo(g.rawOut)
		return cmp.Or(r.code, g.reportError(err))
	}
	return g.reportError(&groupNeededError{groups: found})
}

// prefixWriter begins each line with a prefix. Writers that share a lock do not mix their lines.
type prefixWriter struct {
	to      io.Writer
	prefix  string
	lock    *sync.Mutex
	partial []byte
}

func (w *prefixWriter) Write(b []byte) (int, error) {
	w.lock.Lock()
	defer w.lock.Unlock()
	w.partial = append(w.partial, b...)
	end := bytes.LastIndexByte(w.partial, '\n') + 1
	var text []byte
	for line := range bytes.Lines(w.partial[:end]) {
		text = append(append(text, w.prefix...), line...)
	}
	w.partial = slices.Delete(w.partial, 0, end)
	_, err := w.to.Write(text)
	return len(b), err
}
