package restore

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"repld/internal/archive"
	"repld/internal/kv/layout"
	"repld/internal/operate/admin"
	"repld/internal/recovery/predicate"
	"repld/internal/restore/builder"
	"repld/internal/restore/copies"
	"repld/wal"
)

// reasonNoMatch is the reason of the error for a group in whose log --before finds nothing.
const reasonNoMatch = "no-matching-record"

// Mistake describes the records that --before matches. The target is just before the first.
type Mistake struct {
	LSN      wal.LSN   `json:"lsn"`
	Time     time.Time `json:"time"`
	Matches  uint64    `json:"matches"`
	LastLSN  wal.LSN   `json:"last_lsn"`
	LastTime time.Time `json:"last_time"`
}

// FindMistake searches the log of a history for t.Before. local may be nil. Expiry and eviction
// never match.
func FindMistake(
	ctx context.Context, source *archive.Archive, local archive.Frames, t admin.RestoreTarget,
	progress func(message string, percent float64),
) (m Mistake, _ error) {
	filter, err := predicate.Parse(t.Before)
	if err != nil {
		return m, err
	}
	log, err := source.Log(ctx)
	if err != nil {
		return m, err
	}
	search := predicate.NewSearch(filter, t.After, t.Since)
	start := log.Seek(ctx, t.After+1, t.Since)
	reported := time.Now()
	err = archive.Reader{List: source.Log, Local: local}.Walk(ctx, start, func(f *wal.Frame) error {
		if end := log.End().LSN; time.Since(reported) > time.Second && f.First < end {
			reported = time.Now()
			progress(fmt.Sprintf("searching: LSN %d of %d", f.First, end),
				100*float64(f.First-start.LSN)/float64(end-start.LSN))
		}
		records, err := search.Matches(f)
		for _, r := range records {
			m.add(r, f.Time.UTC())
		}
		return err
	})
	switch {
	case ctx.Err() != nil:
		return m, context.Cause(ctx)
	case m.Matches > 0: // the count of the undone writes reports a log that cannot be read
		return m, nil
	case err != nil:
		return m, fmt.Errorf("search the log for %q: %w", t.Before, err)
	}
	remedy := "search with replctl log grep"
	if n := source.Generation(); n > 1 {
		remedy += fmt.Sprint(", or, if an earlier restore has undone that record, add --generation ", n-1)
	}
	return m, &admin.Error{Code: admin.CodeUsage, Reason: reasonNoMatch, Message: fmt.Sprintf(
		"no record after LSN %d matches %q; %s", max(start.LSN, t.After), t.Before, remedy)}
}

// Explain adds the match to the error of a restore that has not reached it. m may be nil.
func (m *Mistake) Explain(err error) error {
	switch {
	case m == nil:
	case errors.Is(err, builder.ErrNotArchived):
		return fmt.Errorf("%w; to use the logs of the nodes too, replace --before with --to-time %s",
			err, m.Time.Add(-time.Nanosecond).Format(time.RFC3339Nano))
	case errors.Is(err, archive.ErrNotFound):
		return fmt.Errorf("%w; the target is before LSN %d of %s, the first of %d matches of --before; "+
			"to choose a later one, use --since", err, m.LSN, m.Time.Format(time.RFC3339), m.Matches)
	}
	return err
}

func (m *Mistake) add(r wal.Record, written time.Time) {
	if origin, _ := layout.ReadOrigin(r); origin.Expiry || origin.Eviction { // it has been decoded
		return
	}
	if m.Matches == 0 {
		m.LSN = r.LSN
		m.Time = written
	}
	m.Matches++
	m.LastLSN = r.LSN
	m.LastTime = written
}

// localLog returns the log of the local node if it has the history of source, and otherwise nil.
func (j *job) localLog(ctx context.Context, source *archive.Archive) (archive.Frames, error) {
	owners, err := source.Owners(ctx)
	if err != nil || !slices.Contains(owners, j.dirs.History(j.dirs.Data)) {
		return nil, err
	}
	return archive.FramesInDir(j.o.FS, j.dirs.Log(j.dirs.Data)), nil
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

// ReasonLaterThanPlan is the reason of the refusal of a command whose relative time has moved past
// writes since its plan. The remedy is the time that the plan has used.
const ReasonLaterThanPlan = "later-than-plan"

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
	return archive.Reader{List: source.Log, Local: local}.Walk(ctx, from, func(f *wal.Frame) error {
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
