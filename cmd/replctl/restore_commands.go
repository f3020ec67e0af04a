package main

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"repld/internal/base/secret"
	"repld/internal/operate/admin"
	"repld/internal/restore"
	"repld/wal"
)

// groupLSNs is the value of --after: one LSN, or one for each of some groups.
type groupLSNs struct {
	lsn     wal.LSN
	byGroup map[string]wal.LSN
}

func (g *groupLSNs) Type() string { return "lsns" }

func (g *groupLSNs) Set(text string) error {
	*g = groupLSNs{}
	for item := range strings.SplitSeq(text, ",") {
		group, number, named := strings.Cut(item, "=")
		if !named {
			number = text
		}
		lsn, err := strconv.ParseUint(number, 10, 64)
		_, repeated := g.byGroup[group]
		switch {
		case err != nil || group == "" || repeated:
			return errors.New("want an LSN, or one for each group, like g1=104,g2=88")
		case !named:
			g.lsn = wal.LSN(lsn)
		case g.byGroup == nil:
			g.byGroup = map[string]wal.LSN{group: wal.LSN(lsn)}
		default:
			g.byGroup[group] = wal.LSN(lsn)
		}
	}
	return nil
}

func (g *groupLSNs) String() string {
	var items []string
	for _, group := range slices.Sorted(maps.Keys(g.byGroup)) {
		items = append(items, fmt.Sprintf("%s=%d", group, g.byGroup[group]))
	}
	if items == nil && g.lsn != 0 {
		return fmt.Sprint(g.lsn)
	}
	return strings.Join(items, ",")
}

// restoreCommands builds the commands that a restore prints.
type restoreCommands struct {
	cmd *cobra.Command
	o   restore.Options
}

// withTime returns the command with a fixed time in place of a relative one, and without some
// flags.
func (c restoreCommands) withTime(fixed string, without ...string) commandLine {
	if c.o.Ago == "" {
		return c.typed(without...)
	}
	flag := "to-time"
	if c.o.Before != "" {
		flag = "since"
	}
	return c.typed(append(without, flag)...).With("--"+flag, fixed)
}

// typed keeps a password in the URL of --from out of the output.
func (c restoreCommands) typed(without ...string) commandLine {
	line := typedCommand(c.cmd, without...)
	if i := slices.Index(line, "--from"); i >= 0 {
		line[i+1] = secret.RedactURL(line[i+1])
	}
	return line
}

// relativeTime returns what the relative time of this command has meant.
func (c restoreCommands) relativeTime() string {
	at := c.o.ToTime
	if c.o.Before != "" {
		at = c.o.Since
	}
	return at.UTC().Format(time.RFC3339Nano)
}

// planned returns the command that restores exactly what a plan has shown.
func (c restoreCommands) planned(groups []restore.GroupResult) commandLine {
	line := c.withTime(c.relativeTime(), "plan", "timeout")
	if c.o.Before != "" {
		after := groupLSNs{byGroup: map[string]wal.LSN{}}
		for _, g := range groups {
			after.byGroup[g.Group] = g.Position.LSN
		}
		if len(c.o.Process.Groups) < 2 || c.o.Group != "" {
			after = groupLSNs{lsn: groups[0].Position.LSN}
		}
		line = c.typed("plan", "timeout", "since", "after").With("--after", after.String())
	}
	needsForce := func(g restore.GroupResult) bool { return g.Branch.NeedsForce }
	if !c.o.Force && slices.ContainsFunc(groups, needsForce) {
		line = line.With("--force")
	}
	return line
}

// explain adds the command that proceeds to a refusal.
func (c restoreCommands) explain(err error) error {
	// A single refusal names its flag, but a relative time would have moved when that is added.
	lacking, ok := errors.AsType[*restore.ConsentError](err)
	if ok && lacking.Needs.Force && c.cmd.Flags().Changed("in-place") && !c.cmd.Flags().Changed("latest") {
		err = fmt.Errorf("%w\n%s", err, rollbackAdvice)
	}
	if ok && (len(lacking.Refusals) > 1 || c.o.Ago != "") {
		needs := lacking.Needs.With(admin.Consents{GiveUp: c.o.GiveUp})
		return fmt.Errorf("%w\nwith that consent, the command is: %s",
			err, c.withTime(c.relativeTime(), "give-up").With(needs.Flags()...))
	}
	if refusal, ok := errors.AsType[*admin.Error](err); ok && refusal.Reason == restore.ReasonLaterThanPlan {
		return fmt.Errorf("%w\nto restore what the plan has shown, run: %s\nto use the later time, run: %s",
			err, c.withTime(refusal.Remedy), c.withTime(c.relativeTime()))
	}
	return err
}

// salvage returns the arguments of the salvage of all groups, or nil if none has undone writes.
func (c restoreCommands) salvage(groups []restore.GroupResult) (args []string) {
	for _, g := range groups {
		switch b := g.Branch; {
		case b.Saved == "" || b.Writes == 0:
		case len(c.o.Process.Groups) > 1:
			args = append(args, g.Group+"/"+b.Saved)
		default:
			args = append(args, b.Saved)
		}
	}
	if args != nil && c.o.Before != "" {
		args = append(args, "--except", c.o.Before)
	}
	if args != nil {
		args = append(args, nodeFlags(c.cmd)...)
	}
	return args
}
