package main

import (
	"cmp"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"repld/internal/base/plural"
	"repld/internal/operate/admin"
	"repld/internal/operate/escape"
	"repld/internal/restore"
)

const (
	keyRestoreAdvice = "to get deleted keys back without a rollback, while applications keep running, " +
		"see replctl restore --keys"
	salvageRepeatsMistake = "name the mistake with a flag like --except 'DEL user:*'; without one, " +
		"salvage refuses to delete a key again, but REPEATS ANY OTHER MISTAKE"
)

// rollbackAdvice precedes the consent to a rollback (R37).
const rollbackAdvice = "to get keys back while applications keep running, use --keys PATTERN in place of " +
	"--in-place\nwith --in-place, WRITES ARE REFUSED from the restore until its salvage has ended"

// restoreReport presents a restore under the cluster's own name.
type restoreReport struct {
	restore.Result
	o              restore.Options
	stopped, whole bool
	command        string   // that carries out a plan
	salvage        []string // the arguments of the salvage of the undone writes
}

// document returns the JSON output. That of --in-place also has the fields of its first group.
func (r restoreReport) document() any {
	if r.whole {
		return struct {
			restore.Result
			Command string `json:"command,omitempty"`
		}{r.Result, r.command}
	}
	return struct {
		restore.GroupResult
		restore.Result
		Command string `json:"command,omitempty"`
	}{r.Groups[0], r.Result, r.command}
}

// tense chooses between the words of a result and those of a plan.
func (r restoreReport) tense(done, planned string) string {
	if r.o.Plan {
		return planned
	}
	return done
}

// namesText prints a line with a list of names, unless that is empty.
func namesText(w io.Writer, format string, names []string) {
	if len(names) > 0 {
		fmt.Fprintf(w, format+"\n", escape.Line(strings.Join(names, ", ")))
	}
}

func (r restoreReport) write(w io.Writer) {
	undoesWrites := func(g restore.GroupResult) bool { return g.Branch.Writes > 0 }
	if r.o.Plan && !r.stopped && slices.ContainsFunc(r.Groups, undoesWrites) {
		fmt.Fprintln(w, rollbackAdvice)
	}
	for _, g := range r.Groups {
		r.writeCopy(w, g)
		writeMistake(w, r.o.Before, g.Mistake)
		r.writeLosses(w, g)
		r.writeSideEffects(w, g)
		r.writeLogins(w, g.Branch.Logins)
		if !r.o.Plan && !r.whole {
			r.writeMembers(w, g)
		}
	}
	for _, g := range r.Others {
		fmt.Fprintf(w, "group %s is restored on %s\n", g.Group, cmp.Or(g.RestoredBy, "another node"))
		if g.Aside != "" {
			fmt.Fprintf(w, "  the previous contents were moved to %s\n", g.Aside)
		}
	}
	for _, g := range r.Omitted {
		fmt.Fprintf(w, "group %s %s left out: %s\n",
			g.Group, r.tense("was", "would be"), escape.Line(g.Reason))
	}
	for _, group := range slices.Sorted(maps.Keys(r.GivenUp)) {
		fmt.Fprintf(w, "%s %s of group %s that the archive lacks; see replctl log dump\n",
			r.tense("gave up", "would give up"), plural.Count(r.GivenUp[group], "record"), group)
	}
	namesText(w, "logins taken from the archive, and disabled in the ACL file: %s", r.ArchivedUsers)
	namesText(w, "WARNING: an earlier restore has disabled logins that this copy lacks: %s\n"+
		"  to bring them back, uncomment their lines in the ACL file of every data node", r.DisabledUsers)
	namesText(w, "logins taken from the folder: the operator's password, %s\n"+
		"  repeat any edit of these since the folder was saved; changes by replctl user stay in force", r.FileUsers)
	r.writeMistakeSpread(w)
	r.writeSalvage(w)
	r.writeNextStep(w)
}

func (r restoreReport) writeCopy(w io.Writer, g restore.GroupResult) {
	switch {
	case g.Earlier:
		fmt.Fprintf(w, "group %s was already restored to this target at %s, and KEEPS ITS WRITES since\n",
			g.Group, g.Branch.Asked.UTC().Format(time.RFC3339))
		fmt.Fprintf(w, "  to lose those and go back once more, add --discard %s\n", g.Branch.History)
	case r.o.Plan:
		fmt.Fprintf(w, "would restore group %s to LSN %d, written at %s, with %s\n", g.Group,
			g.Position.LSN, g.RecoveryPoint.UTC().Format(time.RFC3339Nano), plural.Count(g.Keys, "key"))
		namesText(w, "  WARNING: %s", g.Warnings)
		if !g.Ends.IsZero() {
			fmt.Fprintln(w, "  WARNING: the archive ends before the target time")
		}
		if g.Kept != "" {
			fmt.Fprintf(w, "  %s keeps that state for a day, unless its disk fills, in %s\n", g.Node, g.Kept)
		}
	default:
		restoreText(w, g.Result, false)
	}
}

func (r restoreReport) writeLosses(w io.Writer, g restore.GroupResult) {
	b, verb := g.Branch, "  gave up"
	if r.o.Plan && !g.Earlier {
		verb = "  would give up"
	}
	writes := plural.Count(b.Writes, "write")
	switch {
	case len(b.Discarded) > 0:
		namesText(w, verb+" the present history on %s, with "+writes+" of clients that the copy lacks",
			b.Discarded)
	case b.Records > 0:
		fmt.Fprintf(w, "%s %s after LSN %d, with %s of clients\n",
			verb, plural.Count(b.Records, "record"), b.Fork, writes)
	case b.Writes > 0 || r.o.Plan:
		fmt.Fprintf(w, "%s %s of clients after the target\n", verb, writes)
	}
	namesText(w, verb+" any writes that are only on %s", b.GivenUp)
	namesText(w, "  WARNING: the former machines %s may have writes that the archive lacks;\n"+
		"  keep their disks, which replctl log dump can read", b.LeftBehind)
	if r.o.Plan {
		namesText(w, "  it would start without %s", b.Absent)
	}
	if b.NotSaved != "" && b.Writes+b.Records > 0 {
		fmt.Fprintf(w, "  WARNING: salvage %s the records after the target: %s\n",
			r.tense("lacks", "would lack"), escape.Line(b.NotSaved))
	}
}

func writeMistake(w io.Writer, before string, m *restore.Mistake) {
	if m == nil {
		return
	}
	fmt.Fprintf(w, "  that is just before LSN %d, written at %s, which matches %q\n",
		m.LSN, m.Time.Format(time.RFC3339Nano), before)
	for _, part := range m.Unsearched {
		fmt.Fprintf(w, "  WARNING: %s\n", escape.Line(part))
	}
	if m.Matches > 1 {
		fmt.Fprintf(w, "  it is the FIRST of %d matches, up to LSN %d at %s; "+
			"to choose a later one, use --since or --after\n",
			m.Matches, m.LastLSN, m.LastTime.Format(time.RFC3339Nano))
	}
}

// writeMistakeSpread warns if the groups may have matched unrelated records.
func (r restoreReport) writeMistakeSpread(w io.Writer) {
	var times []time.Time
	for _, g := range r.Groups {
		if g.Mistake != nil {
			times = append(times, g.Mistake.Time)
		}
	}
	slices.SortFunc(times, time.Time.Compare)
	if n := len(times); n > 1 && times[n-1].Sub(times[0]) > time.Second {
		fmt.Fprintf(w, "WARNING: the first matches of the groups are %s apart; to skip those that are "+
			"not the mistake, use --since\n", times[n-1].Sub(times[0]).Round(time.Second))
	}
}

// writeSideEffects names what a restore changes apart from keys and logins.
func (r restoreReport) writeSideEffects(w io.Writer, g restore.GroupResult) {
	would := r.tense("", "would ")
	namesText(w, "  WARNING: settings that "+would+"get their earlier values: %s\n"+
		"    to change one again, use CONFIG SET", g.Branch.Settings)
	for _, n := range g.DataNodes {
		switch {
		case n.ApplyDelay == 0:
		case n.Node == g.Node:
			fmt.Fprintf(w, "  WARNING: the lagged standby %s %s the active; %s\n", n.Node,
				r.tense("has become", "would become"),
				r.tense("see replctl switchover", "to avoid that, run the command on another data node"))
		default:
			fmt.Fprintf(w, "  the lagged standby %s %s its delayed copy, and %sstart from the restored one\n",
				n.Node, r.tense("has given up", "would give up"), cmp.Or(would, "will "))
		}
	}
	namesText(w, "  WARNING: quarantined records that "+would+"remain only in a replaced copy: %s\n"+
		"    there, replctl diverged export NAME DIR reads them, but salvage does not", g.RangesSetAside())
	for _, shortage := range g.Shortages {
		fmt.Fprintf(w, "  WARNING: %s\n", shortage)
	}
}

// writeSalvage says how to reapply the undone writes, and until when.
func (r restoreReport) writeSalvage(w io.Writer) {
	retain := r.o.Process.Archive.Retain
	offered := func(g restore.GroupResult) bool { return g.Branch.Writes > 0 && g.Branch.NotSaved == "" }
	// The salvage of an earlier run may have ended.
	waits := func(g restore.GroupResult) bool { return g.WritesRefused || (g.Branch.Awaits != nil && !g.Earlier) }
	if slices.ContainsFunc(r.Groups, waits) {
		fmt.Fprintln(w, "WRITES ARE REFUSED until the salvage has ended; replctl status also shows how to give it up")
	}
	switch {
	case r.o.Plan && !r.stopped && slices.ContainsFunc(r.Groups, offered):
		fmt.Fprint(w, "replctl salvage could reapply the later writes")
		if retain > 0 {
			fmt.Fprintf(w, ", for %s (archive.retain)", retain)
		}
		fmt.Fprintln(w)
	case r.salvage != nil && !r.o.Plan:
		if r.o.Before == "" {
			fmt.Fprintln(w, salvageRepeatsMistake)
		}
		several := func(g restore.GroupResult) bool { return g.Mistake != nil && g.Mistake.Matches > 1 }
		if slices.ContainsFunc(r.Groups, several) {
			fmt.Fprintln(w, "WARNING: --except skips ALL matches, also intended ones; to reapply those, "+
				"salvage their keys with --keys in place of --except")
		}
		command := func(verb string) string {
			return escape.Line(commandLine{"replctl", "salvage", verb}.With(r.salvage...).String())
		}
		fmt.Fprintf(w, "to preview the later writes: %s\n", command("show"))
		until := ""
		if retain > 0 {
			until = ", until " + r.Groups[0].Branch.Asked.Add(retain).UTC().Format(time.RFC3339)
		}
		fmt.Fprintf(w, "to reapply them%s: %s\n", until, command("apply"))
	}
	restoredBefore := func(g restore.GroupResult) bool { return g.Generation != 0 }
	if !r.o.Plan && !r.stopped && slices.ContainsFunc(r.Groups, restoredBefore) {
		fmt.Fprintln(w, "if you have not reapplied the writes that EARLIER RESTORES have undone, "+
			"see replctl salvage list, and apply the newest first")
	}
}

func (r restoreReport) writeLogins(w io.Writer, l admin.LoginChanges) {
	namesText(w, "  logins whose later changes "+r.tense("stay", "would stay")+" in force: %s", l.Kept)
	that := "  WARNING: logins that " + r.tense("", "would ")
	namesText(w, that+"end: %s\n    to create one again, run replctl user add NAME --password-file FILE",
		l.Ended)
	namesText(w, that+"come back, although they were removed: %s", l.Returned)
	namesText(w, that+"get their earlier passwords and rights: %s", l.Reverted)
	if !r.stopped {
		namesText(w, "  logins taken from the archive instead of the ACL file: %s", l.Archived)
	}
}

func (r restoreReport) writeMembers(w io.Writer, g restore.GroupResult) {
	switch {
	case r.stopped && g.Members == nil:
		fmt.Fprintf(w, "  start the group's nodes, then run replctl promote %s with the same --group\n", g.Node)
	case r.stopped:
		namesText(w, "  start the group's nodes: "+g.Node+" then becomes the active, and adds %s", g.Missing)
	case len(g.Missing) > 0:
		namesText(w, "  the group has yet to add %s", g.Missing)
	default:
		namesText(w, "  the group has the members %s", g.Members)
	}
	fmt.Fprintf(w, "  nodes that learn of the restore move any former copies to %s\n", g.Replaced)
	if r.stopped || len(g.Branch.GivenUp) > 0 {
		fmt.Fprintln(w, "  stop the nodes that are given up: they are fenced only once they reach "+
			"another node or the archive")
	}
}

func (r restoreReport) writeNextStep(w io.Writer) {
	needsForce := func(g restore.GroupResult) bool { return g.Branch.NeedsForce }
	switch {
	case r.o.Plan:
		fmt.Fprintln(w, "any log-shipping standby would have to start again from an empty directory")
		namesText(w, "before the restore, stop repld on %s", r.Running)
		if slices.ContainsFunc(r.Groups, needsForce) {
			fmt.Fprintln(w, "nothing was changed; the restore needs --force, which also gives up "+
				"writes that arrive meanwhile")
		} else {
			fmt.Fprintln(w, "nothing was changed")
		}
		if r.command != "" {
			fmt.Fprintf(w, "to restore exactly this, run:\n  %s\n", escape.Line(r.command))
		}
	case r.whole:
		fmt.Fprintln(w, "once this command has run on every machine, start all nodes, "+
			"and run replctl wait --nodes and replctl backup create")
	}
}
