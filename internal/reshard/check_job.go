package reshard

import (
	"context"
	"slices"
	"time"

	"repld/internal/operate/admin"
	"repld/internal/reshard/protocol"
)

// checkJob is one comparison of the contents. It runs in the background of a term, so that it
// outlasts the command that began it.
type checkJob struct {
	reshard string
	began   time.Time

	done  chan struct{} // closed once the following are set
	round protocol.Round
	ended time.Time
	err   error
}

func (j *checkJob) running() bool {
	select {
	case <-j.done:
		return false
	default:
		return true
	}
}

// startCheck begins a check of the reshard id, or returns the one that is running.
func (tm *term) startCheck(id string) *checkJob {
	last := tm.lastCheck.Load()
	if last != nil && last.reshard == id && last.running() {
		return last
	}
	job := &checkJob{reshard: id, began: time.Now(), done: make(chan struct{})}
	if !tm.lastCheck.CompareAndSwap(last, job) {
		return tm.startCheck(id)
	}
	finish := func(err error) {
		job.ended = time.Now()
		job.err = err
		close(job.done)
	}
	run := func(ps *peers, _ protocol.CoordinatorMark) (err error) {
		job.round, err = ps.compare(tm.ctx, id)
		return err
	}
	if !tm.spawn(func() { finish(tm.exclusively(tm.ctx, run)) }) {
		finish(errRoleChanged)
	}
	return job
}

// compare runs a new round of the check.
func (ps *peers) compare(ctx context.Context, id string) (protocol.Round, error) {
	m, err := ps.updateCoordinator("round", id, beginRound)
	if err != nil {
		return 0, err
	}
	check := ps.sending(protocol.Request{Kind: protocol.KindCheck, ID: id, Round: m.Round})
	if _, err := ps.insistOnAll(ctx, ps.targets, check); err != nil {
		return 0, refusef("the check has failed: %v", err)
	}
	return m.Round, nil
}

// awaitCheck returns the outcome of a new or running check.
func (tm *term) awaitCheck(ctx context.Context, m protocol.CoordinatorMark, progress progressFunc) error {
	if !isUndecided(m) {
		return errPhase(m)
	}
	job := tm.startCheck(m.ID)
	progress(admin.Event{
		Message: "comparing the contents of both clusters, which reads all data and pauses no client",
	})
	if !await(ctx, job.done) {
		return context.Cause(ctx)
	}
	return job.err
}

// describeCheck returns the state of a job, which may be nil. If ran is set, the job was running
// when the targets were asked.
func describeCheck(job *checkJob, ran bool, id string, targets []protocol.GroupState) *protocol.Check {
	switch {
	case job == nil || job.reshard != id:
		return &protocol.Check{State: protocol.CheckNone}
	case ran:
		return &protocol.Check{State: protocol.CheckRunning, Seconds: time.Since(job.began).Seconds()}
	}
	c := &protocol.Check{State: protocol.CheckOutdated, Seconds: time.Since(job.ended).Seconds()}
	if job.err != nil {
		c.State = protocol.CheckFailed
		c.Failure = job.err.Error()
	} else if allChecked(targets, job.round) {
		c.State = protocol.CheckPassed
		c.ID = protocol.CheckID{Reshard: id, Round: job.round}
	}
	return c
}

func allChecked(targets []protocol.GroupState, round protocol.Round) bool {
	unchecked := func(g protocol.GroupState) bool { return !isChecked(&g, round) }
	return round > 0 && !slices.ContainsFunc(targets, unchecked)
}
