package main

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"repld/internal/base/bytesize"
	"repld/internal/base/plural"
	"repld/internal/operate/escape"
	"repld/internal/reshard/plan"
	"repld/internal/reshard/protocol"
)

func writeReshardPlan(w io.Writer, s protocol.Status) {
	fmt.Fprintf(w, "plan: copy %s to %s\n\n", clusterText(s.Plan.From), clusterText(s.Plan.To))
	writeSources(w, s)
	var rows [][]string
	for _, g := range s.Targets {
		expected := bytesize.Format(plan.ExpectedBytes(&s, g.Group))
		rows = append(rows, groupRow(s.Plan.To, g, expected, sizeOrDash(g.FreeBytes), sizeOrDash(g.SizeLimit)))
	}
	writeTable(w, []string{"NEW GROUP", "SLOTS", ">EXPECTED", ">FREE", ">LIMIT"}, rows)
	fmt.Fprintf(w, "\ntime: roughly %v for the copy, %s; longer if the data compresses well\n",
		max(seconds(s.ExpectedSeconds).Round(time.Second), time.Second), rateText(s.Plan.Rate))
	writeLines(w, "note: ", planNotes(s))
	writeDifferences(w, s.Differences)
	writeLines(w, "REFUSED ", s.Refusals)
}

func planNotes(s protocol.Status) (notes []string) {
	from := s.Plan.From
	if len(from.Others) > 0 {
		notes = append(notes, fmt.Sprintf("these groups of %s are not copied, and keep serving: %s",
			from.Name, strings.Join(from.Others, ", ")))
	}
	if !redirects(s.Plan) {
		notes = append(notes, "clients are redirected only if both clusters are in cluster mode; "+
			"point them at the new one after the cut-over")
	}
	limited := func(g protocol.GroupState) bool { return g.SizeLimit > 0 }
	if slices.ContainsFunc(s.Targets, limited) && !slices.ContainsFunc(s.Sources, limited) {
		notes = append(notes, fmt.Sprintf("the size limit counts bytes before compression, "+
			"which replctl usage shows on %s; a cut-over is refused if they do not fit", from.Name))
	}
	return notes
}

func writeDifferences(w io.Writer, all []protocol.Difference) {
	for _, d := range all {
		prefix := "difference: "
		if d.RisksData {
			prefix = "RISK OF DATA LOSS: "
		} else if d.RisksAccess {
			prefix = "RISK OF A REVOKED PASSWORD: "
		}
		fmt.Fprintln(w, prefix+escape.Line(d.Text))
	}
}

func reshardCheckText(c protocol.Check) string {
	age := seconds(c.Seconds).Round(time.Second)
	switch c.State {
	case protocol.CheckRunning:
		return fmt.Sprintf("running for %v", age)
	case protocol.CheckPassed:
		return fmt.Sprintf("passed %v ago", age)
	case protocol.CheckFailed:
		return fmt.Sprintf("FAILED %v ago: %s", age, escape.Line(c.Failure))
	case protocol.CheckOutdated:
		return "the last one no longer holds; run replctl reshard check"
	default:
		return "none yet; replctl reshard check runs it ahead of the cut-over"
	}
}

// redirects reports whether the old cluster can send its clients to the new one.
func redirects(p protocol.Plan) bool { return p.From.ClusterMode && p.To.ClusterMode }

// reshardNotes returns what an operator should know beside the phase.
func reshardNotes(s protocol.Status) (notes []string) {
	if silent := silentGroups(s.Sources); len(silent) > 0 && s.Attempt > 0 && s.Phase != protocol.Aborted {
		notes = append(notes, fmt.Sprintf("these groups of %s do not answer, and may still be sealed: %s",
			s.Plan.From.Name, strings.Join(silent, ", ")))
	}
	for _, g := range s.Targets {
		if g.Target != nil && g.Target.Restarted != "" && s.Phase == protocol.Copying {
			notes = append(notes, fmt.Sprintf("the copy of %s has started again (%s): %s",
				g.Group, plural.Count(g.Target.Generation, "time"), g.Target.Restarted))
		}
	}
	for _, g := range s.Plan.To.Groups {
		if g.FeedAfter != "" {
			notes = append(notes, fmt.Sprintf("the change feed continues in %s after %s", g.Name, g.FeedAfter))
		}
	}
	return append(notes, s.RelayFailures...)
}

// writeReshard writes the coordinator's status.
func writeReshard(w io.Writer, s protocol.Status) {
	fmt.Fprintf(w, "reshard %s from %s to %s\n\n", s.ID, clusterText(s.Plan.From), clusterText(s.Plan.To))
	if s.Phase != protocol.Done && s.Phase != protocol.Aborted {
		writeSources(w, s)
		writeTargets(w, s)
	}
	writeDifferences(w, s.Differences)
	if s.Check != nil {
		fmt.Fprintf(w, "check: %s\n", reshardCheckText(*s.Check))
	}
	fmt.Fprintf(w, "%s: %s\n", s.Phase, phaseText(s))
	writeLines(w, "PROBLEM ", reshardProblems(s))
	writeLines(w, "note: ", reshardNotes(s))
}

func writeSources(w io.Writer, s protocol.Status) {
	var rows [][]string
	for _, g := range s.Sources {
		rows = append(rows, groupRow(s.Plan.From, g, fmt.Sprint(plan.Keys(g)), bytesize.Format(g.DiskBytes), sourceState(g)))
	}
	writeTable(w, []string{"OLD GROUP", "SLOTS", ">KEYS", ">SIZE", "STATE"}, rows)
	fmt.Fprintln(w)
}

func writeTargets(w io.Writer, s protocol.Status) {
	var rows [][]string
	for _, g := range s.Targets {
		var received int64
		var behind uint64
		for _, p := range g.Pairs {
			received, behind = received+p.Bytes, behind+p.Behind
		}
		rows = append(rows, groupRow(s.Plan.To, g, fmt.Sprint(plan.Keys(g)), bytesize.Format(received), fmt.Sprint(behind), targetState(g)))
	}
	writeTable(w, []string{"NEW GROUP", "SLOTS", ">KEYS", ">RECEIVED", ">BEHIND", "STATE"}, rows)
	fmt.Fprintln(w)
}

// writeOwnGroups writes what the groups of this cluster know without the coordinator.
func writeOwnGroups(w io.Writer, groups []protocol.GroupState) {
	var rows [][]string
	for _, g := range groups {
		switch {
		case !plan.Answered(g):
			rows = append(rows, []string{g.Group, "?", "?"})
		case isSource(g):
			rows = append(rows, []string{g.Group, sourceState(g), g.Source.To.Name})
		case isClosedTarget(g):
			rows = append(rows, []string{g.Group, targetState(g), "-"})
		default:
			rows = append(rows, []string{g.Group, "serving", "-"})
		}
	}
	writeTable(w, []string{"GROUP", "STATE", "NEW CLUSTER"}, rows)
	writeLines(w, "PROBLEM ", groupProblems("", groups))
}

// groupRow returns the name and slots of g and the cells, which are unknown unless g has answered.
func groupRow(c protocol.Cluster, g protocol.GroupState, cells ...string) []string {
	if !plan.Answered(g) {
		cells = slices.Repeat([]string{"?"}, len(cells))
	}
	return append([]string{g.Group, plan.SlotsOf(c, g.Group).String()}, cells...)
}

func sourceState(g protocol.GroupState) string {
	switch {
	case !isSource(g):
		return "serving"
	case g.Source.Doubt:
		return "in doubt"
	}
	return string(g.Source.Phase)
}

func targetState(g protocol.GroupState) string {
	scanning := slices.ContainsFunc(g.Pairs, func(p protocol.PairState) bool { return !p.Scanned })
	switch {
	case g.Target == nil || g.Target.Phase == "":
		return "not started"
	case g.Target.Clearing:
		return "clearing"
	case g.Target.Phase == protocol.Ended:
		return "closed"
	case g.Target.Phase == protocol.Copying && len(g.Pairs) > 0 && !scanning:
		return "following"
	}
	return string(g.Target.Phase)
}

// phaseText says what the phase of s means for clients, and what the operator does next.
func phaseText(s protocol.Status) string {
	from, to := s.Plan.From.Name, s.Plan.To.Name
	switch s.Phase {
	case protocol.Copying:
		if s.CutOverRuns {
			return fmt.Sprintf("%s serves, and a running cut-over will seal it once %s is ready", from, to)
		}
		if s.CaughtUp {
			return fmt.Sprintf("%s serves, and %s has caught up. To move the clients, run replctl reshard cut-over", from, to)
		}
		return fmt.Sprintf("%s serves, and %s copies it, %s", from, to, rateText(s.Plan.Rate))
	case protocol.Cutting:
		return fmt.Sprintf("%s holds its clients until %s has every write", from, to)
	case protocol.Open:
		const next = "Once they all have the new addresses, run replctl reshard retire"
		if !redirects(s.Plan) {
			return fmt.Sprintf("%s serves, and %s refuses its clients: change their configuration now. %s", to, from, next)
		}
		return fmt.Sprintf("%s serves, and %s sends its clients there. %s", to, from, next)
	case protocol.Unsure:
		return fmt.Sprintf("%s has lost data that may have included a cut-over, "+
			"and needs an answer from every group of both clusters", to)
	case protocol.Aborting:
		return "some groups have not confirmed the abort yet"
	case protocol.Aborted:
		text := fmt.Sprintf("the reshard is aborted, and %s has every write", from)
		if silent := silentGroups(s.Sources); len(silent) > 0 {
			text = fmt.Sprintf("the reshard is aborted, and its copy is deleted. These groups of %s do not answer, "+
				"and may hold their clients until they hear that: %s", from, strings.Join(silent, ", "))
		}
		if slices.ContainsFunc(s.Targets, isClosedTarget) {
			text += fmt.Sprintf(". %s stays closed until replctl reshard start or release", to)
		}
		return text
	case protocol.Done:
		if others := s.Plan.From.Others; len(others) > 0 {
			return fmt.Sprintf("%s serves. Keep the nodes of %s, which still have groups that were not copied: %s",
				to, from, strings.Join(others, ", "))
		}
		return fmt.Sprintf("%s serves, and %s is retired. Disable its service before you delete its data, "+
			"or it starts empty", to, from)
	default:
		return "no reshard is running"
	}
}

func silentGroups(groups []protocol.GroupState) (names []string) {
	for _, g := range groups {
		if !plan.Answered(g) {
			names = append(names, g.Group)
		}
	}
	return names
}

// reshardProblems returns what the groups of both clusters report.
func reshardProblems(s protocol.Status) []string {
	return slices.Concat(groupProblems(" of "+s.Plan.From.Name, s.Sources), groupProblems(" of "+s.Plan.To.Name, s.Targets))
}

// groupProblems returns the problems of groups. of follows the name of each.
func groupProblems(of string, groups []protocol.GroupState) (problems []string) {
	for _, g := range groups {
		if problem := cmp.Or(g.Problem, sourceProblem(g)); problem != "" {
			problems = append(problems, fmt.Sprintf("group %s%s: %s", g.Group, of, problem))
		}
		for _, p := range g.Pairs {
			if len(p.Differ) > 0 {
				problems = append(problems, fmt.Sprintf("group %s%s differs from %s in %s, first in slot %d",
					g.Group, of, p.Source, plural.Count(uint64(len(p.Differ)), "slot"), p.Differ[0]))
			} else if p.Problem != "" {
				problems = append(problems, fmt.Sprintf("group %s%s, copying %s: %s", g.Group, of, p.Source, p.Problem))
			}
		}
	}
	return problems
}

func sourceProblem(g protocol.GroupState) string {
	switch {
	case !isSource(g):
	case g.Source.Reopened:
		return fmt.Sprintf("it had lost its seal, and may have accepted writes that %s lacks", g.Source.To.Name)
	case g.Source.Doubt, g.Source.Phase == protocol.Sealed:
		return fmt.Sprintf("it holds its clients until %s answers", g.Source.To.Name)
	}
	return ""
}

func writeLines(w io.Writer, prefix string, lines []string) {
	for _, line := range lines {
		fmt.Fprintln(w, prefix+escape.Line(line))
	}
}

func clusterText(c protocol.Cluster) string {
	if !c.ClusterMode {
		return c.Name + " (no cluster mode)"
	}
	return fmt.Sprintf("%s (%s)", c.Name, plural.Count(uint64(len(c.Groups)), "shard"))
}

func rateText(rate int64) string {
	if rate == 0 {
		return "without a rate limit"
	}
	return fmt.Sprintf("at up to %s/s for each old group", bytesize.Format(rate))
}

func sizeOrDash(bytes int64) string {
	if bytes == 0 {
		return "-"
	}
	return bytesize.Format(bytes)
}

func seconds(s float64) time.Duration { return time.Duration(s * float64(time.Second)) }
