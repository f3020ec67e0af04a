package main

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"repld/wal"
)

// runStarts is the value of --resume: the position at which a run began, for each of its groups.
type runStarts map[string]wal.Position

func (s *runStarts) Type() string { return "start" }

func (s *runStarts) Set(text string) error {
	*s = runStarts{}
	for item := range strings.SplitSeq(text, ",") {
		group, position, _ := strings.Cut(item, "=")
		var epoch, lsn, hash uint64
		_, err := fmt.Sscanf(position, "%d-%d-%x", &epoch, &lsn, &hash)
		start := wal.Position{Epoch: wal.Epoch(epoch), LSN: wal.LSN(lsn), Hash: wal.Hash(hash)}
		if err != nil || lsn == 0 || formatStart(start) != position {
			return errors.New("want the value that the interrupted run has printed")
		}
		(*s)[group] = start
	}
	return nil
}

func (s *runStarts) String() string {
	var items []string
	for _, group := range slices.Sorted(maps.Keys(*s)) {
		items = append(items, group+"="+formatStart((*s)[group]))
	}
	return strings.Join(items, ",")
}

func formatStart(p wal.Position) string {
	return fmt.Sprintf("%d-%d-%016x", p.Epoch, p.LSN, uint64(p.Hash))
}

// exactCommand returns a command that has the same targets at any later time, and the consent that
// it needs.
func (r *keyRestore) exactCommand(without ...string) commandLine {
	without = append(without, "plan", "timeout", "force")
	line := r.withTime(r.relativeTime(), without...)
	if r.o.Before != "" {
		after := groupLSNs{byGroup: map[string]wal.LSN{}}
		for _, g := range r.result.Groups {
			after.byGroup[g.Group] = g.Target.LSN
		}
		if !r.severalGroups {
			after = groupLSNs{lsn: r.result.Groups[0].Target.LSN}
		}
		line = r.typed(append(without, "since", "after")...).with("--after", after.String())
	}
	if r.replace {
		line = line.with("--force")
	}
	return line
}

// resumeCommand returns the command that continues the run in some of its groups.
func (r *keyRestore) resumeCommand(groups []*keyGroup) commandLine {
	starts := runStarts{}
	for _, g := range groups {
		starts[g.Group] = g.Start
	}
	return r.exactCommand("resume").with("--resume", starts.String())
}

// plannedCommand returns the command that carries out a plan. With --replace it keeps the start, so
// that it overwrites no write that the plan has not seen.
func (r *keyRestore) plannedCommand() commandLine {
	if r.replace {
		return r.resumeCommand(r.result.Groups)
	}
	return r.exactCommand()
}

// outdatedPattern returns the pattern that matches only the outdated key of g. It returns "" unless
// there is exactly one, whose name can be typed.
func outdatedPattern(g *keyGroup) string {
	if len(g.Target.Listed) != 1 || g.Target.Listed[0].Truncated {
		return ""
	}
	name, err := strconv.Unquote(`"` + g.Target.Listed[0].Name + `"`)
	unprintable := func(c rune) bool { return c == utf8.RuneError || !strconv.IsPrint(c) }
	if err != nil || strings.ContainsFunc(name, unprintable) {
		return ""
	}
	return strings.NewReplacer(`\`, `\\`, `*`, `\*`, `?`, `\?`, `[`, `\[`).Replace(name)
}

// lastWriteCommand returns the command for the last write of the only outdated key of g, or nil. If
// that would overwrite a value, the command is a plan.
func (r *keyRestore) lastWriteCommand(g *keyGroup) commandLine {
	pattern := outdatedPattern(g)
	if pattern == "" {
		return nil
	}
	key := g.Target.Listed[0]
	line := r.withoutTarget(g, "keys", "replace").
		with("--keys", pattern, "--db", fmt.Sprint(key.Database), "--to-lsn", fmt.Sprint(key.LSN))
	if r.replace || !r.o.Plan {
		line = line.with("--replace", "--plan")
	}
	return line
}

// replacementOfPlan returns the [keyRestore.lastWriteCommand] of a plan that concerns only an
// outdated key, or nil. The patterns must name that key, because a plan does not list missing keys.
func (r *keyRestore) replacementOfPlan() commandLine {
	if !r.o.Plan || len(r.result.Groups) != 1 {
		return nil
	}
	g := r.result.Groups[0]
	if !slices.Equal(r.patterns, []string{outdatedPattern(g)}) {
		return nil
	}
	for _, written := range g.Prefixes {
		if written.Database != g.Target.Listed[0].Database {
			return nil
		}
	}
	return r.lastWriteCommand(g)
}

// withoutTarget returns the typed command for g alone, without its target, databases and consent.
func (r *keyRestore) withoutTarget(g *keyGroup, without ...string) commandLine {
	line := r.typed(append(without, "plan", "timeout", "force", "resume", "db",
		"before", "since", "after", "to-time", "to-lsn")...)
	if r.severalGroups {
		line = line.with("--group", g.Group)
	}
	return line
}

// canUndo reports whether the state at the start can be built after the run. A plan does not count
// on the log that a node keeps for an hour, because a restart ends that.
func (r *keyRestore) canUndo(g *keyGroup) bool {
	span := g.Target.Undo
	if r.o.Plan {
		span.LogBytes -= g.Bytes
	}
	return span.Archived || span.LogBytes > 0
}

// undoCommand returns the command that plans a return to the start.
func (r *keyRestore) undoCommand(g *keyGroup) string {
	line := r.withoutTarget(g)
	if g.Target.Databases != nil {
		line = line.with("--db", joinNumbers(g.Target.Databases))
	}
	return line.with("--to-lsn", fmt.Sprint(g.Start.LSN), "--plan").String()
}

func joinNumbers(list []int) string {
	var texts []string
	for _, n := range list {
		texts = append(texts, strconv.Itoa(n))
	}
	return strings.Join(texts, ",")
}
