package main

import (
	"cmp"
	"fmt"
	"io"
	"strings"
	"time"

	"repld/internal/base/bytesize"
	"repld/internal/base/plural"
	"repld/internal/operate/admin"
	"repld/internal/operate/escape"
)

const (
	// printedKeys is how many of the listed keys of a group the text has.
	printedKeys = 50
	// rollbackIsFasterFrom is the size of keys from which a rollback saves much time, because it
	// writes none of them again.
	rollbackIsFasterFrom = 1 << 30
)

func (r *keyRestore) write(w io.Writer) {
	for _, g := range r.result.Groups {
		if g.Base == "" { // it has not begun, or its answer was lost
			continue
		}
		r.writeTarget(w, g)
		r.writeCounts(w, g)
		writePrefixes(w, g.RestoreKeysResult)
		writeListedKeys(w, g.Listed, g.Replaced+g.Differs+g.Written)
		writeListedKeys(w, g.Target.Listed, g.Target.Outdated)
		fmt.Fprintln(w)
		r.writeKeyAdvice(w, g)
	}
	namesText(w, "groups without a match, which are left as they are: %s", r.result.NoMatch)
	for _, reason := range r.result.TooOld {
		fmt.Fprintf(w, "WARNING: NOT RESTORED: %s\n", reason)
	}
	if r.cmd.Flags().Changed("since") && r.bursts().AreFarApart() {
		fmt.Fprintln(w, "WARNING:", r.describeBursts())
	}
	switch {
	case r.inAnyGroup(func(g *keyGroup) bool { return !g.Done }):
	case r.o.Plan:
		r.writePlanEnd(w)
	case r.inAnyGroup(func(g *keyGroup) bool { return g.Differs > 0 }):
		fmt.Fprintf(w, "to see how those that differ can be overwritten, run:\n  %s\n",
			r.resumeCommand(r.result.Groups).with("--replace", "--plan"))
	}
}

func (r *keyRestore) writeTarget(w io.Writer, g *keyGroup) {
	t := g.Target
	fmt.Fprintf(w, "the target of group %s is LSN %d", g.Group, t.LSN)
	if !t.Time.IsZero() {
		fmt.Fprintf(w, ", written at %s", t.Time.Format(time.RFC3339Nano))
	}
	if t.Databases != nil {
		fmt.Fprintf(w, ", in database %s", joinNumbers(t.Databases))
	}
	fmt.Fprintln(w)
	if len(t.Matches) > 0 {
		fmt.Fprintf(w, "  that is just before the match of %q at %s\n",
			r.o.Before, t.Matches[0].First.Format(time.RFC3339Nano))
	}
	if t.Flush {
		fmt.Fprintln(w, "  that match is a flush; to find another, use --since or --db")
	}
	for _, part := range t.Unsearched {
		fmt.Fprintf(w, "  WARNING: %s\n", escape.Line(part))
	}
}

func (r *keyRestore) writeCounts(w io.Writer, g *keyGroup) {
	restored, replaced := "restored", "replaced"
	if r.o.Plan {
		restored, replaced = "would restore", "would replace"
	}
	fmt.Fprintf(w, "  %s %s\n", restored, plural.Count(g.Restored, "missing key"))
	line := func(format string, n uint64) {
		if n > 0 {
			fmt.Fprintf(w, "  "+format+"\n", plural.Count(n, "key"))
		}
	}
	line(replaced+" %s with another value or TTL", g.Replaced)
	line("left alone: %s with the target's value", g.Same)
	line("left alone: %s with ANOTHER VALUE or TTL", g.Differs)
	line("left alone: %s with ANOTHER VALUE or TTL, written since the run began", g.Written)
	line("left out: %s deleted since the run began", g.Deleted)
	line("left out: %s whose TTL has passed", g.Expired)
	if g.Done && !hasKeys(g) {
		fmt.Fprintf(w, "  the target has %s, and NONE MATCHES\n", plural.Count(g.TargetKeys, "key"))
	}
}

func (r *keyRestore) writeKeyAdvice(w io.Writer, g *keyGroup) {
	if n := g.Target.Outdated; n > 0 {
		fmt.Fprintf(w, "WARNING: the target LACKS THE LAST WRITES of %s, deleted or "+
			"overwritten later\n", plural.Count(n, "key"))
		r.writeOutdatedRemedy(w, g)
	}
	if g.Target.MoreOutdated {
		fmt.Fprintln(w, "WARNING: the target MAY LACK THE LAST WRITES of other keys: a part of the log "+
			"cannot be read, or too many keys were written since; for the latter, plan with a narrower --keys")
	}
	if g.Written > 0 {
		fmt.Fprintln(w, "to overwrite a key that was written since the run began, stop its writers, "+
			"and restore only that key, with --replace and without --resume")
	}
	if g.NearsSizeLimit {
		fmt.Fprintln(w, "WARNING: the run may stop at 95 % of the size limit; raise limits.size or maxmemory")
	}
}

func (r *keyRestore) writeOutdatedRemedy(w io.Writer, g *keyGroup) {
	switch line := r.lastWriteCommand(g); {
	case r.replacementOfPlan() != nil: // the plan ends with it
	case line == nil:
		flags := "--keys KEY --db DB --to-lsn LSN"
		if r.severalGroups {
			flags += " --group " + g.Group
		}
		fmt.Fprintf(w, "  restore each outdated key alone, first or with --replace: %s\n", flags)
	case r.o.Plan && !r.replace:
		fmt.Fprintf(w, "  restore that key first: %s\n", line)
	default:
		fmt.Fprintf(w, "  for the last write of that key, run: %s\n", line)
	}
}

func writePrefixes(w io.Writer, r admin.RestoreKeysResult) {
	var sums [][]string
	addSum := func(s admin.UsageSum, first ...string) {
		sums = append(sums, append(first, fmt.Sprint(s.Keys), bytesize.Format(s.Bytes)))
	}
	for _, p := range r.Prefixes {
		addSum(p.UsageSum, cmp.Or(usageName(p), "(no prefix)"), fmt.Sprint(p.Database), p.Type)
	}
	if r.OtherPrefixes.Keys > 0 {
		addSum(r.OtherPrefixes, "(all others)", "-", "-")
	}
	if sums != nil {
		fmt.Fprintln(w)
		writeTable(w, []string{"PREFIX", ">DB", "TYPE", ">KEYS", ">SIZE"}, sums)
	}
}

func writeListedKeys(w io.Writer, listed []admin.ListedKey, total uint64) {
	var keys [][]string
	header := []string{"VERDICT", ">DB", "KEY"}
	if len(listed) > 0 && listed[0].LSN != 0 {
		header = append(header, ">LSN")
	}
	for _, k := range listed[:min(len(listed), printedKeys)] {
		name := usageName(admin.UsageRow{Name: k.Name, Truncated: k.Truncated})
		row := []string{string(k.Verdict), fmt.Sprint(k.Database), `"` + name + `"`, fmt.Sprint(k.LSN)}
		keys = append(keys, row[:len(header)])
	}
	if keys != nil {
		fmt.Fprintln(w)
		writeTable(w, header, keys)
	}
	if more := total - uint64(len(keys)); more > 0 {
		fmt.Fprintf(w, "… and %d more; -o json lists up to %d\n", more, admin.MaxListedKeys)
	}
}

func (r *keyRestore) writePlanEnd(w io.Writer) {
	if line := r.replacementOfPlan(); line != nil {
		fmt.Fprintf(w, "nothing was changed; to get the last write of the key instead, "+
			"run:\n  %s\n", line)
		return
	}
	fmt.Fprintln(w, "matching keys that were DELETED ON PURPOSE since the target return too")
	if r.inAnyGroup(rollbackIsFaster) {
		fmt.Fprintln(w, "replctl restore --in-place is much faster for this much data, but undoes all "+
			"later writes, and applications must stay stopped until their salvage has ended")
	}
	if r.inAnyGroup(func(g *keyGroup) bool { return !g.Target.Undo.Archived && g.Bytes > g.Target.Undo.LogBytes }) {
		fmt.Fprintln(w, "WARNING: the keys may displace the log that a restart or failover needs to resume "+
			"the run; to prevent that, raise wal.retain")
	}
	if r.replace {
		fmt.Fprintln(w, r.describeUndo())
	}
	fmt.Fprintf(w, "nothing was changed; to restore exactly this, run:\n  %s\n", r.result.Command)
}

func rollbackIsFaster(g *keyGroup) bool {
	const keyCost = 256 // the bytes that take as long to write as one more key
	work := g.Bytes + keyCost*int64(g.Restored+g.Replaced)
	return g.Target.Undo.Archived && work >= rollbackIsFasterFrom
}

func (r *keyRestore) describeBursts() string {
	var text strings.Builder
	fmt.Fprintf(&text, "the matches of %q are far apart in time, so the first may "+
		"not be the mistake\n", r.o.Before)
	var rows [][]string
	for _, b := range r.bursts() {
		rows = append(rows, []string{
			b.First.Format(time.RFC3339Nano), b.Last.Sub(b.First).Round(time.Second).String(),
			fmt.Sprint(b.Records), fmt.Sprint(b.Effects), fmt.Sprint(b.Flushes),
			fmt.Sprintf("%d at %s", b.Peak, b.PeakTime.Format(time.RFC3339Nano)),
		})
	}
	writeTable(&text, []string{"SINCE", ">FOR", ">RECORDS", ">MATCHES", ">FLUSHES", "MOST IN ONE RECORD"}, rows)
	since, hint := "TIME", "; replctl log grep lists the changes of a key"
	if largest, ok := r.bursts().Largest(); ok {
		since, hint = largest.First.Format(time.RFC3339Nano), ", such as that of the largest"
	}
	fmt.Fprintf(&text, "give the time of the mistake in --since%s:\n  %s",
		hint, r.typed("plan", "since").with("--since", since, "--plan"))
	return text.String()
}

// describeUndo says how and until when the replacement of keys can be undone.
func (r *keyRestore) describeUndo() string {
	lines := []string{"to undo --replace, restore from the start of the run; narrow --keys to the " +
		"replaced keys, or the others go back too"}
	for _, g := range r.result.Groups {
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
