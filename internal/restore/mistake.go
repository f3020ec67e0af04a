package restore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"repld/internal/archive"
	"repld/internal/base/plural"
	"repld/internal/group/refusal"
	"repld/internal/operate/admin"
	"repld/internal/recovery"
	"repld/internal/restore/builder"
	"repld/internal/restore/copies"
	"repld/wal"
)

// Mistake describes the records that --before matches. The target is just before the first.
type Mistake struct {
	recovery.Mistake
	Unsearched []string `json:"unsearched,omitempty"` // describes each range that could not be read

	bursts recovery.Bursts
}

// FindMistake searches the log of a history for t.Before. local may be nil.
func FindMistake(
	ctx context.Context, source *archive.Archive, local archive.Frames, t admin.RestoreTarget,
	progress recovery.Progress,
) (m Mistake, _ error) {
	log, err := source.Log(ctx)
	if err != nil {
		return m, err
	}
	start, archived, err := log.Seek(ctx, t.Epoch, t.After+1, t.Since)
	target := recovery.Target{Before: t.Before, After: t.After, Since: t.Since}
	search, invalid := recovery.NewSearch(target, recovery.Point{})
	if err := cmp.Or(invalid, err); err != nil {
		return m, err
	}
	inEpoch := func(f *wal.Frame) bool { return t.Epoch == 0 || f.Epoch <= t.Epoch }
	err = search.Scan(start, log.End().LSN, progress, inEpoch, archived, local)
	if n := source.Generation(); n > 1 && admin.ReasonOf(err) == admin.ReasonNoMatch {
		err = fmt.Errorf("%w, or, if an earlier restore has undone that record, add --generation %d", err, n-1)
	}
	return Mistake{search.Mistake, search.Unsearched(), search.Bursts}, cmp.Or(context.Cause(ctx), err)
}

// Explain adds the match to the error of a restore that has not reached it. m may be nil.
func (m *Mistake) Explain(err error) error {
	switch {
	case m == nil:
	case errors.Is(err, builder.ErrNotArchived):
		return fmt.Errorf("%w; to use the logs of the nodes too, replace --before with --to-time %s",
			err, m.Time.Add(-time.Nanosecond).Format(time.RFC3339Nano))
	case errors.Is(err, archive.ErrNotFound) && m.Matches == 1:
		return fmt.Errorf("%w; the target is before LSN %d of %s, the only match of --before",
			err, m.LSN, m.Time.Format(time.RFC3339))
	case errors.Is(err, archive.ErrNotFound):
		return fmt.Errorf("%w; the target is before LSN %d of %s, the first of %d matches of --before; "+
			"to choose a later one, use --since", err, m.LSN, m.Time.Format(time.RFC3339), m.Matches)
	}
	return err
}

// localLog returns the log of the local node if it has the history of source, and otherwise nil.
func (j *job) localLog(ctx context.Context, source *archive.Archive) (archive.Frames, error) {
	owners, err := source.Owners(ctx)
	if err != nil || !slices.Contains(owners, j.dirs.History(j.dirs.Data)) {
		return nil, err
	}
	return recovery.FromDir(ctx, j.o.FS, j.dirs.Log(j.dirs.Data)), nil
}

// resolveBefore sets the target of a command with --before.
func (g *runningGroup) resolveBefore(ctx context.Context) error {
	if g.o.Before == "" || g.o.ToLSN != 0 {
		return nil
	}
	g.o.Progress(fmt.Sprintf("searching the log of group %s for %s", g.config.Group, g.o.Before), 0)
	source, err := builder.OpenSource(ctx, g.copy, g.source)
	if err != nil {
		return err
	}
	local, err := g.localLog(ctx, source)
	if err != nil {
		return err
	}
	m, err := FindMistake(ctx, source, local, g.o.RestoreTarget, g.o.Progress)
	if err != nil {
		return err
	}
	g.mistake = &m
	g.o.ToLSN = m.LSN - 1
	g.copy.ToLSN = g.o.ToLSN
	return nil
}

// checkMatches refuses to guess which of several matches is the mistake (R36). A plan shows the
// first, and prints a command that names it.
func (g *runningGroup) checkMatches() error {
	hasStart := g.o.After != 0 || !g.o.Since.IsZero()
	if g.o.Plan || hasStart || g.mistake == nil || !g.mistake.bursts.AreFarApart() {
		return nil
	}
	var matches strings.Builder
	for _, b := range g.mistake.bursts {
		fmt.Fprintf(&matches, "  %s from %s\n",
			plural.Count(b.Records, "record"), b.First.Format(time.RFC3339Nano))
	}
	return admin.RefusedErrorf("nothing was changed: the matches of %q are far apart in time, so the first "+
		"may not be the mistake\n%ssay where the mistake begins, with --since TIME, and "+
		"check that with --plan", g.o.Before, matches.String())
}

// ReasonLaterThanPlan is the reason of the refusal of a command whose relative time has moved past
// writes since its plan. The remedy is the time that the plan has used.
const ReasonLaterThanPlan = string(refusal.ReasonLaterThanPlan)

// checkAgainstPlan refuses a run that would restore writes which its plan has not shown.
func (g *runningGroup) checkAgainstPlan(ctx context.Context, plans []admin.RestorePlan) error {
	var plan admin.RestorePlan
	for _, p := range plans {
		if sameRelativeTarget(p.Target, g.o.storedTarget()) && p.Made.After(plan.Made) {
			plan = p
		}
	}
	if g.o.Plan || plan.Made.IsZero() {
		return nil
	}
	flag, planned := "--to-time", plan.Target.ToTime
	later := g.mistake == nil || g.o.ToLSN > plan.Target.ToLSN
	if g.o.Before != "" {
		flag, planned = "--since", plan.Target.Since
	} else {
		// What cannot be read may be a write.
		later = g.findWriteAfter(ctx, plan.End) != nil
	}
	if !later || ctx.Err() != nil {
		return context.Cause(ctx)
	}
	fixed := planned.UTC().Format(time.RFC3339Nano)
	return &admin.Error{
		Code: admin.CodeRefused, Reason: ReasonLaterThanPlan, Remedy: fixed,
		Message: fmt.Sprintf("group %s is not restored, because %s %s meant %s in the plan, and would "+
			"now also restore later writes", g.config.Group, flag, g.o.Ago, fixed),
	}
}

var errLaterWrite = errors.New("a client has written between the two targets")

// findWriteAfter returns nil if the log has no write between a position and the target time.
func (g *runningGroup) findWriteAfter(ctx context.Context, from wal.Position) error {
	source := g.copy.Archive
	local, err := g.localLog(ctx, source)
	if err != nil {
		return err
	}
	log, err := source.Log(ctx)
	if err != nil {
		return err
	}
	_, archived, _ := log.Seek(ctx, 0, 0, time.Time{}) // fails only with an epoch
	return recovery.Join(archived, local)(from, func(f *wal.Frame) error {
		switch {
		case f.Time.After(g.o.ToTime):
			return archive.ErrStop
		case copies.HasWrite(f):
			return errLaterWrite
		}
		return nil
	})
}

// sameRelativeTarget reports whether two targets were given as the same duration before now.
func sameRelativeTarget(a, b admin.RestoreTarget) bool {
	x, errX := time.ParseDuration(a.Ago)
	y, errY := time.ParseDuration(b.Ago)
	return errX == nil && errY == nil && x == y && a.Before == b.Before &&
		a.From == b.From && a.Of == b.Of && a.Generation == b.Generation
}
