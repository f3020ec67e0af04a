package restore

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"repld/internal/operate/admin"
	"repld/internal/restore/builder"
	"repld/wal"
)

// repeatWindow is how long after a restore the same duration counts as a repeated command.
const repeatWindow = time.Hour

// findEarlierRun keeps a repeated command from giving up the writes since its first run.
func (g *runningGroup) findEarlierRun(ctx context.Context) error {
	last, err := g.ask(ctx, admin.InstallRequest{Step: admin.FindCommit})
	g.lastRestored = last.History
	if err != nil || last.Node == "" {
		return err
	}
	was, now := last.Target, g.o.storedTarget()
	if now.Before != "" {
		if !g.resumesSearch(last) {
			return nil
		}
		now.ToLSN = was.ToLSN
	} else if now.Ago != "" && now.Ago == was.Ago && was.Before == "" && time.Since(last.Asked) < repeatWindow {
		return admin.RefusedErrorf("--to-time %s has just been used, and now means a later time; to "+
			"finish that restore, use --to-time %s; to restore again, use --to-time %s",
			now.Ago, was.ToTime.Format(time.RFC3339Nano), now.ToTime.Format(time.RFC3339Nano))
	}
	r := repetition{was: was, now: now, discards: slices.Contains(g.o.Discard, last.History)}
	if g.o.isLatest() && r.samePoint() {
		if err := g.inspectSource(ctx, last, &r); err != nil {
			return err
		}
	}
	switch r.judge() {
	case newRestore:
		if now.Before != "" && r.discards { // the search would not find the undone record
			g.o.ToLSN = was.ToLSN
			g.copy.ToLSN = was.ToLSN
		}
		return nil
	case needsDiscard:
		return admin.ConsentErrorf(admin.Consents{Discard: []string{last.History}},
			"group %s was restored to this target at %s, although the source has grown or was named "+
				"differently; to lose all writes since then, add --discard %s",
			g.config.Group, last.Asked.UTC().Format(time.RFC3339), last.History)
	case alreadyDone:
	}
	if kept := last.Logins.Kept; g.o.FormerUsers && len(kept) > 0 {
		return admin.ConsentErrorf(admin.Consents{Discard: []string{last.History}},
			"group %s was restored to this target at %s, but has kept the later changes of %s; change them "+
				"with replctl user, or, to restore again and lose all writes since then, add --discard %s",
			g.config.Group, last.Asked.UTC().Format(time.RFC3339), strings.Join(kept, ", "), last.History)
	}
	return g.setEarlierRun(last)
}

// resumesSearch reports whether --before is known to mean the target of the last restore. It sets
// g.repeats if that depends on the search.
func (g *runningGroup) resumesSearch(last admin.Branch) bool {
	was, now := last.Target, g.o.storedTarget()
	if now.Before != was.Before {
		return false
	}
	discards := slices.Contains(g.o.Discard, last.History)
	sameSince := now.Since.IsZero() || now.Since.Equal(was.Since) || (now.Ago != "" && now.Ago == was.Ago)
	if !sameSince && now.After == 0 {
		return false
	}
	if (now.After == 0 && discards) || (now.After != 0 && (now.After == was.After || now.After == was.ToLSN)) {
		return true
	}
	if mayRepeatSearch(last, now) {
		g.repeats = &last
	}
	return false
}

// mayRepeatSearch reports whether a command may be meant to finish the last restore, although it
// would now find another record.
func mayRepeatSearch(last admin.Branch, now admin.RestoreTarget) bool {
	return now.Before != "" && now.Before == last.Target.Before && now.After == 0
}

// checkMovedTarget refuses a target that has meant an earlier point in a plan or a run.
func (g *runningGroup) checkMovedTarget(ctx context.Context) error {
	if g.o.Plan || (g.o.Ago == "" && g.o.Before == "") {
		return nil
	}
	last, err := g.ask(ctx, admin.InstallRequest{Step: admin.FindCommit})
	if err != nil {
		return err
	}
	if g.mistake != nil && mayRepeatSearch(last, g.o.RestoreTarget) {
		finish := fmt.Sprint("--after ", last.Target.ToLSN)
		if len(g.o.Process.Groups) > 1 && g.o.Group == "" {
			finish += " --group " + g.config.Group
		}
		return admin.RefusedErrorf("group %s was last restored with the same --before, which now matches "+
			"another record, LSN %d; to finish that restore, add %s; to restore again, add --plan, and "+
			"run the command that it prints", g.config.Group, g.mistake.LSN, finish)
	}
	return g.checkAgainstPlan(ctx, last.Plans)
}

// setEarlierRun makes the last restore the result of this one.
func (g *runningGroup) setEarlierRun(last admin.Branch) error {
	g.committed = true
	g.result = g.newResult(builder.Result{
		Cluster: g.config.Cluster, Node: last.Node, Group: g.config.Group, Dir: g.dirs.Data,
		Position: wal.Position{LSN: last.Fork},
	})
	g.result.Earlier = true
	last.Completed = nil
	return g.result.setBranch(last)
}

// checkNoRunSince refuses a copy if another command has restored the group since findEarlierRun.
// From the preview on, the node does that.
func (g *runningGroup) checkNoRunSince(ctx context.Context) error {
	if g.committed {
		return nil
	}
	last, err := g.ask(ctx, admin.InstallRequest{Step: admin.FindCommit})
	if err == nil && last.History != "" && last.History != g.lastRestored {
		return admin.RefusedErrorf("group %s has meanwhile been restored on %s; repeat the command",
			g.config.Group, last.Node)
	}
	return err
}

// inspectSource adds to r what --latest would restore now.
func (g *runningGroup) inspectSource(ctx context.Context, last admin.Branch, r *repetition) error {
	r.serves = g.serves(ctx)
	r.ownHistory = !g.o.namesArchive()
	if r.ownHistory {
		return nil
	}
	source, err := builder.OpenSource(ctx, g.copy, g.source)
	if err != nil {
		return err
	}
	ends := map[string]wal.Position{}
	histories, err := noteEnd(ctx, source, ends)
	end := ends[cmp.Or(histories...)]
	r.ownHistory = slices.Contains(histories, last.History)
	r.grown = end.LSN > last.Fork || end.Epoch >= last.Epoch
	return err
}

// repetition compares a command with the one that began the group's history.
type repetition struct {
	was, now admin.RestoreTarget
	discards bool // the operator has named that history with --discard

	// These are set only for --latest.
	serves     bool
	ownHistory bool // the source has the group's history, so the restore would lose nothing
	grown      bool // the source has records that the earlier command did not restore
}

type verdict int

const (
	newRestore verdict = iota
	alreadyDone
	needsDiscard
)

// judge is the only rule for repeated commands (R31): --force alone never gives up a history for
// the target that it began with, however the source is named, and whatever it has gained since.
func (r repetition) judge() verdict {
	switch {
	case r.discards, !r.samePoint(), r.ownHistory && !r.serves:
		return newRestore
	case r.ownHistory, !r.grown && r.was.From == r.now.From && r.was.Of == r.now.Of:
		return alreadyDone
	}
	return needsDiscard
}

func (r repetition) samePoint() bool {
	was, now := r.was, r.now
	byTime := !now.ToTime.IsZero() && (was.Generation == 0 || now.Generation == 0)
	return was.ToTime.Equal(now.ToTime) && was.ToLSN == now.ToLSN && was.Epoch == now.Epoch &&
		(byTime || was.Generation == now.Generation)
}
