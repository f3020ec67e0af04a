package keys

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"repld/internal/base/bytesize"
	"repld/internal/base/plural"
	"repld/internal/operate/admin"
	"repld/internal/operate/escape"
	"repld/internal/operate/table"
	"repld/internal/recovery"
)

// rollbackIsFasterFrom is the size of keys from which a rollback saves much time, because it writes
// none of them again.
const rollbackIsFasterFrom = 1 << 30

// WriteText prints the result for people.
func (r *Run) WriteText(w io.Writer) {
	for _, g := range r.Result.Groups {
		if g.Base == "" { // it has not begun, or its answer was lost
			continue
		}
		r.writeTarget(w, g)
		r.writeCounts(w, g)
		writePrefixes(w, g.RestoreKeysResult)
		r.writeNames(w, g)
		fmt.Fprintln(w)
		r.writeWarnings(w, g)
	}
	if names := r.Result.NoMatch; names != nil {
		fmt.Fprintln(w, "groups without a match, which are left as they are:", escape.Line(strings.Join(names, ", ")))
	}
	for _, g := range r.Result.Others {
		if needsAttention(g) {
			fmt.Fprintf(w, "group %s has no match in the range, and is left as it is\n", g.Group)
			r.writeNames(w, g)
			r.writeWarnings(w, g)
		}
	}
	for _, reason := range r.Result.TooOld {
		fmt.Fprintf(w, "WARNING: NOT RESTORED: %s\n", reason)
	}
	r.writeRange(w)
	r.writeChoices(w)
	switch {
	case r.inAnyGroup(func(g *Group) bool { return !g.Done }):
	case !r.inAnyGroup(hasKeys):
		fmt.Fprintln(w, "nothing was changed; check the pattern of --keys, and the target")
	case r.o.Plan:
		r.writePlanEnd(w)
	default:
		r.writeRunEnd(w)
	}
}

func (r *Run) writeCounts(w io.Writer, g *Group) {
	restored, replaced := "restored", "replaced %s, and DISCARDED %s"
	if r.o.Plan {
		restored, replaced = "would restore", "would replace %s, and DISCARD %s"
	}
	fmt.Fprintf(w, "  %s %s\n", restored, plural.Count(g.Restored, "missing key"))
	if g.Replaced > 0 {
		fmt.Fprintf(w, "  "+replaced+"\n", plural.Count(g.Replaced, "key"), plural.Count(g.Replaced, "present value"))
	}
	line := func(format string, n uint64) {
		if n > 0 {
			fmt.Fprintf(w, "  "+format+"\n", plural.Count(n, "key"))
		}
	}
	line("left alone: %s that an earlier attempt has restored", g.Returned)
	line("left alone: %s with the earlier value", g.Same)
	line("left alone: %s changed by clients, and not removed by the mistake", g.Unrelated)
	line("left alone: %s with ANOTHER VALUE or TTL", g.Differs)
	line("left alone: %s with ANOTHER VALUE or TTL, written since the run began", g.Written)
	line("LEFT OUT: %s that clients have used and deleted since the run began", g.Deleted)
	line("left out: %s whose TTL has passed", g.Expired)
	line("left out: %s deleted by the mistake, but not selected", g.Unselected)
	if g.Done && !hasKeys(g) {
		fmt.Fprintf(w, "  the target has %s, and NONE MATCHES\n", plural.Count(g.TargetKeys, "key"))
	}
}

func (r *Run) writeNames(w io.Writer, g *Group) {
	writeListedKeys(w, "these keys DO NOT RETURN, so their data is INCOMPLETE", g.names.notReturned, g.notReturned())
	writeListedKeys(w, "OTHER DELETIONS have removed values of these keys, so their data is INCOMPLETE",
		g.names.missed, g.Missed)
	writeListedKeys(w, "deletions have removed ELEMENTS of these keys, so their data is INCOMPLETE",
		g.names.shrunk, g.Shrunk)
	writeListedKeys(w, "these keys return, but LACK WRITES that were removed later, so their data may be INCOMPLETE",
		g.names.outdated, g.Outdated)
	writeListedKeys(w, "these keys return, but a client MAY HAVE TAKEN their value or an element",
		g.names.emptied, g.Emptied)
	if r.onlyExpired() {
		writeListedKeys(w, "these keys DO NOT RETURN, because their TTL has passed", g.names.expired, g.Expired)
	}
	writeListedKeys(w, "these keys LOSE THEIR PRESENT VALUE", g.names.replaced, g.Replaced)
	writeListedKeys(w, "these keys were created during the mistake, and return too", g.names.created, g.Created)
}

func (r *Run) writeWarnings(w io.Writer, g *Group) {
	if g.Target.MoreOutdated {
		fmt.Fprintln(w, "WARNING: other keys MAY LACK WRITES too, because not all of the log that counts can be read")
	}
	if g.Unnoted {
		fmt.Fprintln(w, "WARNING: THE LOG CANNOT TELL a deletion from a pop, a move or GETDEL where release "+
			"0.9.0 or older has written or read it; check the keys")
	}
	if g.RemovedSince > 0 {
		fmt.Fprintf(w, "WARNING: DELETIONS HAVE GONE ON since the run began, and have removed %s more\n",
			plural.Count(g.RemovedSince, "key"))
	}
	if g.OtherFlush {
		fmt.Fprintln(w, "WARNING: ANOTHER FLUSH matches outside the range, and its keys DO NOT RETURN")
	}
	if g.NearsSizeLimit {
		fmt.Fprintln(w, "WARNING: the run may stop at 95 % of the size limit; raise limits.size or maxmemory")
	}
	if g.NearsFullDisk {
		fmt.Fprintf(w, "WARNING: the run may stop for lack of disk space on %s; free space there first\n", g.Node)
	}
}

// writeChoices leaves them to the operator, because the log does not have the intent.
func (r *Run) writeChoices(w io.Writer) {
	lineIf := func(holds func(*Group) bool, line string) {
		if slices.ContainsFunc(r.allGroups(), holds) {
			fmt.Fprintln(w, line)
		}
	}
	lineIf(func(g *Group) bool { return g.Missed > 0 || g.OtherFlush },
		"if matches outside the range are a mistake too, plan again with a range that has them (--since, --until)")
	lineIf(func(g *Group) bool { return g.Outdated+g.Missed+g.Shrunk > 0 },
		"a drained queue has its earlier jobs again; for another value of a listed key that no command below has, "+
			"take the LSN from replctl log grep KEY, and restore it alone with --to-lsn and --replace")
	lineIf(func(g *Group) bool { return g.MayBeRoutine > 0 || g.OtherFlush },
		"only if the other deletions are ROUTINE, such as logouts or finished jobs, add --routine; what they have "+
			"removed stays deleted")
	if commands := r.Result.Earlier; commands != nil {
		fmt.Fprintf(w, "to give listed keys the value from before those deletions, and DISCARD their later "+
			"writes, run this; if deletions began over a minute before the range, give an earlier --to-time:\n  %s\n",
			strings.Join(commands, "\n  "))
	}
}

// hasKeysInUse includes a queue that has new jobs, because it can return once those are done.
func hasKeysInUse(g *Group) bool {
	hasNewJobs := func(k admin.ListedKey) bool {
		return k.Verdict == admin.KeyDiffers && (k.Type == "list" || k.Type == "zset")
	}
	return g.Written+g.Deleted > 0 || slices.ContainsFunc(g.names.notReturned, hasNewJobs)
}

// writeRunEnd says how the keys that have not returned still can.
func (r *Run) writeRunEnd(w io.Writer) {
	switch {
	case slices.ContainsFunc(r.allGroups(), func(g *Group) bool { return g.RemovedSince > 0 }):
		fmt.Fprintf(w, "if the later ones are routine, run:\n  %s\n", r.resumeCommand(r.Result.Groups).With("--routine"))
		fmt.Fprintf(w, "if they are the mistake, stop the deletion, and then plan again:\n  %s\n", r.newPlanCommand("through", "until"))
	case !r.inAnyGroup(hasKeysInUse):
	case r.namesRemoval():
		fmt.Fprintf(w, "for the keys in use, pause their producers, let the queues drain, and plan again; "+
			"no key returns twice, but jobs that workers have finished since RUN AGAIN:\n  %s\n", r.exactCommand("resume").With("--plan"))
	default:
		fmt.Fprintln(w, "for a key that is in use, pause its clients, and restore only that key, without --resume; "+
			"if an earlier attempt has restored it, it then RETURNS TWICE")
	}
	if r.inAnyGroup(func(g *Group) bool { return g.Differs > 0 }) {
		fmt.Fprintf(w, "nothing is merged; --replace DISCARDS the present values of those that differ, such as "+
			"new jobs; to plan that, run:\n  %s\n", r.resumeCommand(r.Result.Groups).With("--replace", "--plan"))
	}
}

func writePrefixes(w io.Writer, r admin.RestoreKeysResult) {
	var sums [][]string
	addSum := func(s admin.UsageSum, first ...string) {
		sums = append(sums, append(first, fmt.Sprint(s.Keys), bytesize.Format(s.Bytes)))
	}
	for _, p := range r.Prefixes {
		addSum(p.UsageSum, cmp.Or(p.ShownName(), "(no prefix)"), fmt.Sprint(p.Database), p.Type)
	}
	if r.OtherPrefixes.Keys > 0 {
		addSum(r.OtherPrefixes, "(all others)", "-", "-")
	}
	if sums != nil {
		fmt.Fprintln(w)
		table.Write(w, []string{"PREFIX", ">DB", "TYPE", ">KEYS", ">SIZE"}, sums)
	}
}

const cannotRepair = `this CANNOT REPAIR, because it merges nothing:
  a counter that began again, whose new ids make applications OVERWRITE restored keys
  a key that was recreated, which has either its earlier or its present value
  a queue in use, which does not return, or repeats the jobs that were taken since`

func (r *Run) writePlanEnd(w io.Writer) {
	if !r.namesRemoval() {
		fmt.Fprintln(w, "matching keys that were TAKEN OR DELETED ON PURPOSE since the target return too")
	}
	fmt.Fprintln(w, cannotRepair)
	if r.inAnyGroup(func(g *Group) bool { return g.Target.Flush }) {
		fmt.Fprintln(w, "after a flush, first PAUSE THE PRODUCERS and let the queues drain; if they still run, "+
			"do that now, and plan again")
	} else if r.inAnyGroup(r.mayGoOn) {
		fmt.Fprintln(w, "the last match is only seconds old; if the deletion still runs, stop it, and plan again")
	}
	if r.inAnyGroup(func(g *Group) bool { return !g.Target.Undo.Archived }) {
		fmt.Fprintln(w, "the active keeps what this plan needs for an hour, unless it restarts or its disk is short")
	}
	if r.inAnyGroup(rollbackIsFaster) {
		fmt.Fprintln(w, "replctl restore --in-place is much faster for this much data, but undoes all "+
			"later writes, and refuses new ones until their salvage has ended")
	}
	if r.inAnyGroup(func(g *Group) bool { return !g.Target.Undo.Archived && g.Bytes > g.Target.Undo.LogBytes }) {
		fmt.Fprintln(w, "WARNING: the keys may displace the log that a restart or failover needs to resume "+
			"the run; to prevent that, raise wal.retain")
	}
	if r.o.Replace {
		fmt.Fprintln(w, r.describeUndo())
	}
	fmt.Fprintf(w, "nothing was changed; to restore exactly this, run:\n  %s\n", r.Result.Command)
}

func (r *Run) mayGoOn(g *Group) bool {
	return r.namesRemoval() && g.Target.Later == 0 && recovery.Continues(g.Target.Mistake.Last, r.o.Now())
}

func rollbackIsFaster(g *Group) bool {
	const keyCost = 256 // the bytes that take as long to write as one more key
	work := g.Bytes + keyCost*int64(g.Restored+g.Replaced)
	return g.Target.Undo.Archived && work >= rollbackIsFasterFrom
}

// describeUndo says how and until when the replacement of keys can be undone.
func (r *Run) describeUndo() string {
	lines := []string{"to undo --replace, restore from the start of the run; narrow --keys to the " +
		"replaced keys, or the others go back too"}
	for _, g := range r.Result.Groups {
		span, limit := g.Target.Undo, ""
		if !r.canUndo(g) {
			lines = append(lines, fmt.Sprintf("it is NOT POSSIBLE in group %s, whose log does not reach back to "+
				"a checkpoint for long enough; save the present values first, with replctl export FILE",
				g.Group))
			continue
		}
		if !span.Until.IsZero() {
			limit = " until " + span.Until.Format(time.RFC3339) + ","
		}
		if span.Archived {
			limit += " while the archive has that point"
		} else {
			limit += fmt.Sprintf(" unless the log grows by %s first, including the restored keys",
				bytesize.Format(span.LogBytes))
		}
		lines = append(lines, "it is possible"+limit+":", "  "+r.undoCommand(g))
	}
	return strings.Join(lines, "\n")
}
