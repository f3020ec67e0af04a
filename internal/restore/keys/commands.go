package keys

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"repld/internal/operate/admin"
	"repld/internal/operate/cmdline"
	"repld/internal/recovery"
	"repld/internal/restore"
	"repld/wal"
)

// Starts is the value of --resume: the position at which a run began, for each of its groups.
type Starts map[string]wal.Position

// Type implements pflag.Value.
func (s *Starts) Type() string { return "start" }

// Set implements pflag.Value.
func (s *Starts) Set(text string) error {
	*s = Starts{}
	for item := range strings.SplitSeq(text, ",") {
		group, position, _ := strings.Cut(item, "=")
		var epoch, lsn, hash uint64
		_, err := fmt.Sscanf(position, "%d-%d-%x", &epoch, &lsn, &hash)
		start := wal.Position{Epoch: wal.Epoch(epoch), LSN: wal.LSN(lsn), Hash: wal.Hash(hash)}
		if err != nil || lsn == 0 || admin.FormatRunStart(start) != position {
			return errors.New("want the value that the interrupted run has printed")
		}
		(*s)[group] = start
	}
	return nil
}

func (s *Starts) String() string { return joinByGroup(*s, admin.FormatRunStart) }

func joinByGroup[V any](values map[string]V, format func(V) string) string {
	var items []string
	for _, group := range slices.Sorted(maps.Keys(values)) {
		items = append(items, group+"="+format(values[group]))
	}
	return strings.Join(items, ",")
}

// exactCommand returns a command that has the same targets at any later time, and the consent that
// it needs.
func (r *Run) exactCommand(without ...string) cmdline.Line {
	without = append(without, "plan", "timeout", "force")
	line := r.o.WithTime(r.o.FixedTime, without...)
	if r.o.Before != "" {
		after := r.lsnsOf(func(t admin.KeyTarget) wal.LSN { return t.LSN })
		line = r.o.Typed(append(without, "since", "after", "until", "through")...).With("--after", after)
	}
	if since := r.sinceOfCommand(); !since.IsZero() {
		line = line.With("--since", since.UTC().Format(time.RFC3339Nano))
	}
	if r.namesRemoval() {
		line = line.With("--through", r.lsnsOf(func(t admin.KeyTarget) wal.LSN { return t.Mistake.LastLSN }))
	}
	if r.o.Replace {
		line = line.With("--force")
	}
	return line
}

// sinceOfCommand returns the --since that a command with --after needs to account for the same
// matches as this one, or zero.
func (r *Run) sinceOfCommand() time.Time {
	if r.bursts() == nil {
		return time.Time{}
	}
	first, since := r.bursts()[0].First, r.matchesSince()
	switch {
	case !r.namesRemoval() && r.tooOld != nil: // their --after does not limit the search
		return first
	case r.namesRemoval() && (r.severalGroups || r.inAnyGroup(hasEarlier)) && first.Sub(since) > recovery.LookBack:
		return since
	}
	return time.Time{}
}

// lsnsOf returns the value of a flag with an LSN for each group.
func (r *Run) lsnsOf(lsn func(admin.KeyTarget) wal.LSN) string {
	if !r.severalGroups {
		return fmt.Sprint(lsn(r.Result.Groups[0].Target))
	}
	all := map[string]wal.LSN{}
	for _, g := range slices.Concat(r.Result.Groups, r.tooOld) {
		all[g.Group] = lsn(g.Target)
	}
	for _, g := range r.Result.Others { // an empty range, so that the group is still checked
		all[g.Group] = g.Start.LSN
	}
	return joinByGroup(all, func(lsn wal.LSN) string { return fmt.Sprint(lsn) })
}

// resumeCommand returns the command that carries out a plan, or continues a run in some of its
// groups. It keeps the start, so it returns no key twice, and overwrites no later write.
func (r *Run) resumeCommand(groups []*Group) cmdline.Line {
	starts := Starts{}
	for _, g := range slices.Concat(groups, r.Result.Others, r.tooOld) {
		starts[g.Group] = g.Start
	}
	return r.exactCommand("resume").With("--resume", starts.String())
}

// newPlanCommand returns the plan of a run with a new start, and without some flags.
func (r *Run) newPlanCommand(without ...string) cmdline.Line {
	without = append(without, "plan", "timeout", "force", "resume")
	if r.o.AfterByGroup != nil && (r.Result.Others != nil || r.tooOld != nil) {
		// Their LSNs are not those of matches.
		since := r.bursts()[0].First.Format(time.RFC3339Nano)
		return r.o.Typed(append(without, "after", "since")...).With("--since", since, "--plan")
	}
	return r.o.WithTime(r.o.FixedTime, without...).With("--plan")
}

// explainSlip adds the commands that proceed if a relative time has moved past its plan.
func (r *Run) explainSlip(err error, groups []admin.Group) error {
	refusal, ok := errors.AsType[*admin.Error](err)
	if !ok || refusal.Reason != restore.ReasonLaterThanPlan {
		return err
	}
	meant, start, _ := strings.Cut(refusal.Remedy, " ")
	what, command := "to plan again with that time", r.o.WithTime(meant, "resume").With("--plan")
	if !r.severalGroups { // each node knows only the start in its own group
		what = "to restore what the plan has shown"
		command = r.o.WithTime(meant, "resume").With("--resume", groups[0].Name+"="+start)
	}
	return fmt.Errorf("%w\n%s, run: %s\nto use the later time, run: %s", err, what, command, r.o.WithTime(r.o.FixedTime))
}

// withoutTarget returns the typed command for g alone, without its target, databases, consent and
// some other flags.
func (r *Run) withoutTarget(g *Group, without ...string) cmdline.Line {
	line := r.o.Typed(append(without, "plan", "timeout", "force", "resume", "db", "routine",
		"before", "since", "after", "until", "through", "to-time", "to-lsn")...)
	if r.severalGroups {
		line = line.With("--group", g.Group)
	}
	return line
}

// canUndo reports whether the state at the start can be built after the run. A plan does not count
// on the log that a node keeps for an hour, because a restart ends that.
func (r *Run) canUndo(g *Group) bool {
	span := g.Target.Undo
	if r.o.Plan {
		span.LogBytes -= g.Bytes
	}
	return span.Archived || span.LogBytes > 0
}

// undoCommand returns the command that plans a return to the start.
func (r *Run) undoCommand(g *Group) string {
	line := r.withoutTarget(g)
	if g.Target.Databases != nil {
		line = line.With("--db", joinNumbers(g.Target.Databases))
	}
	return line.With("--to-lsn", fmt.Sprint(g.Start.LSN), "--plan").String()
}

// earlierCommands returns the plans that give the named keys what deletions have removed. Keys
// share a plan if one state has that for all of them.
func (r *Run) earlierCommands() (commands []string) {
	const maxKeys = 500 // a shell limits the length of a command
	for _, g := range r.allGroups() {
		left := slices.Concat(g.names.missed, g.names.shrunk)
		left = slices.DeleteFunc(left, func(k admin.ListedKey) bool { return k.LSN == 0 || patternOf(k) == "" })
		slices.SortStableFunc(left, func(a, b admin.ListedKey) int {
			return cmp.Or(cmp.Compare(a.Database, b.Database), cmp.Compare(a.LSN, b.LSN))
		})
		for len(left) > 0 {
			first, line := left[0], r.withoutTarget(g, "keys", "replace")
			shares := func(k admin.ListedKey) bool { return k.Database == first.Database && k.FirstLSN <= first.LSN }
			for n := 0; len(left) > 0 && n < maxKeys && (n == 0 || shares(left[0])); n++ {
				line, left = append(line, "--keys", patternOf(left[0])), left[1:]
			}
			line = line.With("--db", fmt.Sprint(first.Database), "--to-lsn", fmt.Sprint(first.LSN))
			commands = append(commands, line.With("--replace", "--plan").String())
		}
	}
	return commands
}

// patternOf returns the pattern of only one key, or "" if its name cannot be typed. With a
// wildcard, --replace would set other keys back.
func patternOf(k admin.ListedKey) string {
	name, _ := strconv.Unquote(`"` + k.Name + `"`) // the node has quoted it
	if k.Truncated || !utf8.ValidString(name) || strings.TrimFunc(name, strconv.IsPrint) != "" {
		return ""
	}
	return strings.NewReplacer(`*`, `\*`, `?`, `\?`, `[`, `\[`, `\`, `\\`).Replace(name)
}

func joinNumbers(list []int) string {
	return strings.ReplaceAll(strings.Trim(fmt.Sprint(list), "[]"), " ", ",")
}
