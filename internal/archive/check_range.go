package archive

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"repld/wal"
)

// Range is a part of the history in which any point can be restored.
type Range struct {
	From wal.Position `json:"from"`
	To   wal.Position `json:"to"`
}

// rangeCheck works out what can be restored, once [Archive.Check] has examined the objects.
type rangeCheck struct {
	*Archive
	chunks     []Chunk
	notes      Notes
	unreadable map[string]error // by [File.Object] or by the name of a chunk
	problem    func(error)
	ranges     []Range // newest first
}

// run sets the ranges of r.
func (c *rangeCheck) run(ctx context.Context, r *CheckReport, all []Backup) {
	current := 0 // backups that hold no discarded records
	for _, b := range slices.Backward(all) {
		path, err := c.VerifiedReplayPath(ctx, c.chunks, b.Position, 0, 0)
		if errors.Is(err, ErrHistory) {
			continue // not damage, provided that another backup leads to the end
		}
		current++
		if errors.Is(err, ErrGap) { // the points before it can be restored
			path, _ = c.VerifiedReplayPath(ctx, c.chunks, b.Position, b.Position.LSN+1, 0)
		}
		cold := c.add(b, path)
		switch {
		case current == 1 && err != nil:
			c.reportBrokenLog(ctx, b, err)
		case current == 1 && cold != nil:
			c.problem(fmt.Errorf("the newest backup, %s: %w; %s", b.ID, cold, takeBackup))
		case errors.Is(err, ErrGap) && b.outlivesLog(c.chunks, c.notes):
		case err != nil && !errors.Is(err, ErrCold):
			c.problem(fmt.Errorf("backup %s at %s: %w", b.ID, b.Position, err))
		}
	}
	if current == 0 {
		c.addCompleteLog(ctx, all)
	}
	if len(c.ranges) > 0 {
		r.From, r.To = c.ranges[0].From, c.ranges[0].To
		r.Earlier = append(r.Earlier, c.ranges[1:]...)
	}
}

const takeBackup = "run replctl backup create"

// reportBrokenLog reports that the log does not continue the newest backup, and notes a gap.
func (c *rangeCheck) reportBrokenLog(ctx context.Context, b Backup, err error) {
	after, _ := ReplayPath(c.chunks, b.Position, 0)
	if errors.Is(err, ErrGap) && len(after) > 0 {
		_ = c.NoteGap(ctx, after[0].First-1) // the report has the problem in any case
	}
	c.problem(fmt.Errorf("the archived log does not continue from the newest backup, %s at %s: %w",
		b.ID, b.Position, err))
}

// addCompleteLog adds the range of a log that needs no backup.
func (c *rangeCheck) addCompleteLog(ctx context.Context, discarded []Backup) {
	path, err := c.VerifiedReplayPath(ctx, c.chunks, wal.Position{}, 0, 0)
	switch {
	case err == nil && len(path) > 0:
		if cold := c.add(Backup{}, path); cold != nil {
			c.problem(fmt.Errorf("there is no backup: %w; %s", cold, takeBackup))
		}
	case len(discarded) == 0:
		c.problem(errors.New("there is no backup, so nothing can be restored: " + takeBackup))
	default:
		c.problem(fmt.Errorf("%w: every backup holds records that a promotion discarded: %s",
			ErrHistory, takeBackup))
	}
}

// add adds what can be read of a backup and the path after it. Newer backups must be added first.
// If cold storage is the obstacle, it returns that error; all others have been reported.
func (c *rangeCheck) add(b Backup, path []ReplayStep) (cold error) {
	readable := func(name string) bool {
		err := c.unreadable[name]
		if errors.Is(err, ErrCold) {
			cold = err
		}
		return err == nil
	}
	for _, f := range b.Files {
		if !readable(f.Object) {
			return cold
		}
	}
	end := b.Position
	for _, step := range path {
		if len(c.unreadable) > 0 && !readable(step.name()) {
			break
		}
		if step.To == step.End.LSN {
			end = step.End
		}
	}
	// A backup can be ahead of the log, so a path without a gap need not reach the next one.
	switch n := len(c.ranges); {
	case n > 0 && !c.ranges[n-1].From.Ahead(end):
		c.ranges[n-1].From = b.Position
	case n == 0 || end.LSN < c.ranges[n-1].From.LSN: // or else it ends in discarded records
		c.ranges = append(c.ranges, Range{From: b.Position, To: end})
	}
	return cold
}
