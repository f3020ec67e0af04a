package background

import (
	"context"
	"time"
)

// Job is one kind of background work. The comment above each literal of this type describes the job
// in docs/reference/background-jobs.md.
type Job struct {
	Name string // in the metric and the alarm
	// Step writes at most one record, of scale times the usual size, and waits until it is applied.
	// It must be cheap if there is no work.
	Step func(ctx context.Context, scale int) (Progress, error)
	// AlarmAfter is the age of the backlog that raises the job's alarm.
	AlarmAfter time.Duration
}

// Progress is the result of a step. The zero value means that there is no work.
type Progress struct {
	// More is true if another step can make progress at once.
	More bool
	// Behind is true if there is a backlog that something other than the next step works on.
	Behind bool
	// Waiting is how long the oldest remaining item has been due, or 0 if the job cannot tell.
	Waiting time.Duration
	// Pressure is described in the package comment. It counts only with More or Behind.
	Pressure float64
	// Next is the time until new work may be due without a write, or 0 for never. The job then runs
	// even in a quiesced group.
	Next time.Duration
	// Pause is the least time until the next step, without More. 0 means the next tick.
	Pause time.Duration
	// Skipped is the error of an item that the job has set aside, for as long as there is one.
	Skipped error
}

// Growth computes the pressure of a job that cannot count its backlog. It compares the work that
// clients add with the work that the job does, for as long as the job is behind. Only three
// quarters of the job's work count, because a job that merely keeps pace would never catch up.
type Growth struct {
	Allowed int64 // the growth at which the pressure is 1

	behind bool
	added  uint64
	growth int64
}

// Pressure is called after each step, with the total that clients have added so far, the work of
// the step, and whether there is more.
func (g *Growth) Pressure(added uint64, done int64, more bool) float64 {
	if g.behind && more && added >= g.added { // the total restarts with each epoch
		g.growth = max(0, g.growth+int64(added-g.added)-(done-done/4))
	} else {
		g.growth = 0
	}
	g.behind, g.added = more, added
	return float64(g.growth) / float64(g.Allowed)
}
