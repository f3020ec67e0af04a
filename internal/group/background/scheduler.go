package background

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"repld/internal/base/quiesce"
	"repld/internal/group/alarms"
)

const (
	tickInterval = 100 * time.Millisecond
	retryDelay   = time.Second // after a step that failed
	// minStepTime is the least time that a step is charged, so that jobs take turns with any clock.
	minStepTime = 10 * time.Microsecond
)

// Sequencer is the write path that jobs share with clients.
type Sequencer interface {
	// Usage returns the number of client submissions, and the time for which internal records have
	// held the sequencer, both so far.
	Usage() (clientSubmissions uint64, held time.Duration)
	// DelayClients makes each client submission wait for d.
	DelayClients(d time.Duration)
}

// Options hold the dependencies of a Scheduler.
type Options struct {
	Jobs       []Job // the first goes first among equals
	Seq        Sequencer
	Active     func() bool
	Wake       <-chan struct{} // makes the job named Woken run before the next tick
	Woken      string
	Quiescence *quiesce.Signal
	Alarms     *alarms.Registry
	Logger     *slog.Logger
}

// Scheduler runs jobs while its node is active.
type Scheduler struct {
	o      Options
	jobs   []*job
	woken  *job // see Options.Wake
	origin time.Time

	mu sync.Mutex // protects job.behindSince
}

// job is the state of a Job. Except for behindSince, it belongs to Run.
type job struct {
	Job
	ready     bool
	used      time.Duration // by its steps, divided by its weight
	pressure  float64
	notBefore time.Time // a tick makes it ready from then on
	next      time.Time // see Progress.Next; zero for never

	failingSince time.Time // zero if the last step succeeded
	behindSince  time.Time // zero without a backlog
}

// New returns a Scheduler. Call Run to start it.
func New(o Options) *Scheduler {
	s := &Scheduler{o: o, woken: new(job), origin: time.Now()}
	for _, j := range o.Jobs {
		s.jobs = append(s.jobs, &job{Job: j})
		if j.Name == o.Woken {
			s.woken = s.jobs[len(s.jobs)-1]
		}
	}
	return s
}

// Run works until ctx ends.
func (s *Scheduler) Run(ctx context.Context) error {
	ticker := s.o.Quiescence.Ticker(tickInterval, quiesce.Interval)
	defer ticker.Stop()
	defer s.reset()
	for ctx.Err() == nil {
		switch j := s.pick(); {
		case j == nil:
			s.awaitWork(ctx, ticker.C, s.nextDue())
		case !s.o.Active():
			s.reset()
		default:
			if pause := s.step(ctx, j); pause > 0 {
				s.awaitWork(ctx, nil, time.After(pause))
			}
			s.markReady(received(ticker.C), received(s.o.Wake))
		}
	}
	return nil
}

// received reports whether a value can be received from c at once.
func received[T any](c <-chan T) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

// awaitWork waits for tick, end or Options.Wake.
func (s *Scheduler) awaitWork(ctx context.Context, tick, end <-chan time.Time) {
	wake := s.o.Wake
	var unmute <-chan time.Time
	if pause := time.Until(s.woken.notBefore); pause > 0 { // every write may signal
		wake, unmute = nil, time.After(pause)
	}
	for {
		select {
		case <-unmute:
			wake = s.o.Wake
			continue
		case <-tick:
			s.markReady(true, false)
		case <-wake:
			s.markReady(false, true)
		case <-end:
			s.markReady(false, false)
		case <-ctx.Done():
		}
		return
	}
}

// markReady marks the jobs that may have work.
func (s *Scheduler) markReady(ticked, woken bool) {
	now, least := time.Now(), s.pick()
	if least == nil {
		least = new(job)
		for _, j := range s.jobs {
			j.used = 0
		}
	}
	for _, j := range s.jobs {
		due := ticked || !j.next.IsZero() && !now.Before(j.next) || woken && j == s.woken
		if due && !j.ready && !now.Before(j.notBefore) {
			// Time without work earns no turns. A step that finds none is charged like any other.
			j.ready, j.used = true, max(j.used, least.used)
		}
	}
}

// nextDue returns a channel that fires when a job is due. It is nil if ticks are enough.
func (s *Scheduler) nextDue() <-chan time.Time {
	var first time.Time
	for _, j := range s.jobs {
		if !j.next.IsZero() && (first.IsZero() || j.next.Before(first)) {
			first = j.next
		}
	}
	if first.IsZero() {
		return nil
	}
	// Rounding up lets jobs share a wake-up, and limits a job to one for each tick interval.
	return time.After(first.Sub(s.origin).Truncate(tickInterval) + tickInterval - time.Since(s.origin))
}

// pick returns the ready job that has used the least time, or nil.
func (s *Scheduler) pick() (least *job) {
	for _, j := range s.jobs {
		if j.ready && (least == nil || j.used < least.used) {
			least = j
		}
	}
	return least
}

// step runs one step of j, and returns how long to yield to clients.
func (s *Scheduler) step(ctx context.Context, j *job) (pause time.Duration) {
	submissions, heldBefore := s.o.Seq.Usage()
	began := time.Now()
	p, err := j.Step(ctx, stepScale(j.pressure))
	if ctx.Err() != nil {
		return 0
	}
	took := time.Since(began)
	j.used += time.Duration(float64(max(took, minStepTime)) / weight(j.pressure))
	j.plan(p, err)
	s.report(j, began, p, err)

	pressure := 0.0
	for _, other := range s.jobs {
		pressure = max(pressure, other.pressure)
	}
	s.o.Seq.DelayClients(writeDelay(pressure))
	after, held := s.o.Seq.Usage()
	if held -= heldBefore; after == submissions {
		return 0
	}
	return yieldTime(held, pressure) - (took - held) // the wait for the commit counts
}

// plan decides when j runs again.
func (j *job) plan(p Progress, err error) {
	now := time.Now()
	j.ready, j.pressure, j.notBefore, j.next = false, 0, now.Add(p.Pause), time.Time{}
	switch {
	case err != nil: // without pressure, because slower clients would not help
		j.notBefore = now.Add(retryDelay)
		j.next = j.notBefore
	case p.More:
		j.ready, j.pressure = true, p.Pressure
	case p.Behind:
		j.pressure, j.next = p.Pressure, now.Add(tickInterval)
	case p.Next > 0:
		j.next = now.Add(max(p.Next, p.Pause))
	}
}

// reset forgets all backlogs, which belong to the active.
func (s *Scheduler) reset() {
	s.o.Seq.DelayClients(0)
	s.mu.Lock()
	for _, j := range s.jobs {
		*j = job{Job: j.Job}
	}
	s.mu.Unlock()
	s.o.Alarms.ClearPrefix(AlarmPrefix)
}
