package failover

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"repld/internal/base/failpoint"
	"repld/internal/base/sleep"
	"repld/wal"
)

// jobs runs the asynchronous actions. Jobs that access the log run one at a time, so a writer is
// stopped only after the step that started it has returned.
type jobs struct {
	r       *Runner
	wg      sync.WaitGroup
	logLock chan struct{} // capacity 1: held by the job that touches the log

	catchingUp atomic.Bool // see Runner.CatchingUp

	mu struct {
		sync.Mutex
		running map[*job]struct{}
	}
}

// job is a running action.
type job struct {
	attempt uint64
	cancel  context.CancelFunc
}

func (j *jobs) init(r *Runner) {
	j.r, j.logLock = r, make(chan struct{}, 1)
	j.mu.running = make(map[*job]struct{})
}

// wait reports whether all jobs ended within d.
func (j *jobs) wait(d time.Duration) bool {
	done := make(chan struct{})
	go func() {
		j.wg.Wait()
		close(done)
	}()
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-done:
		return true
	case <-timer.C:
		return false
	}
}

func (j *jobs) cancelAll() { j.cancelIf(func(*job) bool { return true }) }

func (j *jobs) cancel(attempt uint64) {
	j.cancelIf(func(b *job) bool { return b.attempt == attempt })
}

func (j *jobs) cancelIf(match func(*job) bool) {
	j.mu.Lock()
	defer j.mu.Unlock()
	for b := range j.mu.running {
		if match(b) {
			b.cancel()
		}
	}
}

// start runs a as a job of its attempt.
func (j *jobs) start(a Action) {
	h := j.r.o.Host
	switch a := a.(type) {
	case Cancel:
		j.cancel(a.Attempt)
	case Survey:
		j.spawn(a.Attempt, func(ctx context.Context) Event { return j.survey(ctx, a) })
	case AcquireToken:
		j.spawn(a.Attempt, func(ctx context.Context) Event { return j.acquireToken(ctx, a) })
	case HandOver:
		j.spawn(a.Attempt, func(ctx context.Context) Event {
			e, err := h.HandOver(ctx, a.To, a.At, a.Reason)
			return HandedOver{Attempt: a.Attempt, Epoch: e, Err: err}
		})
	case Drain:
		j.spawn(a.Attempt, func(ctx context.Context) Event {
			p, err := h.Drain(ctx, a.To)
			return Drained{Attempt: a.Attempt, Position: p, Err: err}
		})
	default:
		j.startLogJob(a)
	}
}

func (j *jobs) startLogJob(a Action) {
	h := j.r.o.Host
	switch a := a.(type) {
	case FencePeers:
		j.spawnWithLogLock(a.Attempt, func(ctx context.Context) Event { return j.fencePeers(ctx, a) })
	case FastForward:
		j.spawnWithLogLock(a.Attempt, func(ctx context.Context) Event {
			defer j.watchCatchUp(ctx, a.Attempt, j.r.Epoch(), []string{a.From})()
			return FastForwardDone{Attempt: a.Attempt, Err: h.FastForward(ctx, a.From, a.To)}
		})
	case StartEpoch:
		j.spawnWithLogLock(a.Attempt, func(ctx context.Context) Event { return j.startEpoch(ctx, a) })
	case Replay:
		j.spawnWithLogLock(a.Attempt, func(ctx context.Context) Event {
			return ReplayDone{Attempt: a.Attempt, Err: h.Replay(ctx, j.progressFunc(a.Attempt))}
		})
	case StopWriter:
		j.spawnWithLogLock(a.Attempt, func(ctx context.Context) Event {
			return WriterStopped{Attempt: a.Attempt, Err: h.StopWriter(ctx)}
		})
	default:
		panic(fmt.Sprintf("failover: action %T has no executor", a))
	}
}

// spawn runs fn on its own goroutine and delivers its event.
func (j *jobs) spawn(attempt uint64, fn func(ctx context.Context) Event) {
	ctx, cancel := context.WithCancel(context.Background())
	b := &job{attempt: attempt, cancel: cancel}
	j.mu.Lock()
	j.mu.running[b] = struct{}{}
	j.mu.Unlock()
	j.wg.Go(func() {
		ev := fn(ctx)
		j.mu.Lock()
		delete(j.mu.running, b)
		j.mu.Unlock()
		cancel()
		j.postEvent(ev)
	})
}

// spawnWithLogLock is like spawn, for jobs that access the log. A job that is canceled while it
// waits for the lock still runs, with a canceled context, so that every action produces a
// completion event.
func (j *jobs) spawnWithLogLock(attempt uint64, fn func(ctx context.Context) Event) {
	j.spawn(attempt, func(ctx context.Context) Event {
		j.logLock <- struct{}{}
		defer func() { <-j.logLock }()
		return fn(ctx)
	})
}

func (j *jobs) postEvent(ev Event) {
	select {
	case j.r.completions <- ev:
	case <-j.r.ended:
	}
}

func (j *jobs) progressFunc(attempt uint64) func(string) {
	return func(text string) { j.postEvent(Progressed{Attempt: attempt, Text: text}) }
}

// catchUpInterval is how often a stage that waits for a copy looks at its progress. An ordinary
// promotion has ended before the first look.
const catchUpInterval = 500 * time.Millisecond

// watchCatchUp reports progress while the copy of this node or of one of peers advances, until stop
// is called. A new attempt would have to send and check parts of a snapshot again, so with a fixed
// timeout a large one might never arrive (R35).
func (j *jobs) watchCatchUp(ctx context.Context, attempt uint64, epoch wal.Epoch, peers []string) (stop func()) {
	if j.r.o.Heartbeats == nil {
		return func() {}
	}
	ctx, cancel := context.WithCancel(ctx)
	var watcher sync.WaitGroup
	watcher.Go(func() {
		defer j.catchingUp.Store(false)
		tracker := newCatchUpTracker(epoch, append([]string{j.r.o.Node}, peers...))
		for sleep.For(ctx, catchUpInterval) == nil {
			j.catchingUp.Store(true)
			if advanced, text := tracker.observe(j.r.o.Heartbeats()); advanced {
				j.postEvent(Progressed{Attempt: attempt, Text: fmt.Sprintf("epoch %d: %s", epoch, text)})
			}
		}
	})
	return func() {
		cancel()
		watcher.Wait()
	}
}

// survey loads the token and queries the nodes concurrently. The result is only advisory: the token
// is acquired by compare-and-set on the loaded revision, and only the answers to the fence are
// binding. survey returns before the step times out, because a list of missing nodes is more useful
// than a timeout error.
func (j *jobs) survey(ctx context.Context, a Survey) SurveyDone {
	ctx, cancel := context.WithTimeout(ctx, j.r.o.Bounds.Survey*4/5)
	defer cancel()
	type loaded struct {
		token Record
		err   error
	}
	load := make(chan loaded, 1)
	go func() {
		token, err := j.r.o.Store.Load(ctx)
		load <- loaded{token, err}
	}()
	answers := j.r.o.Host.Survey(ctx)
	l := <-load
	if l.err != nil && ctx.Err() != nil {
		l.err = fmt.Errorf("%w: %w", ErrTimeout, l.err)
	}
	if l.err != nil {
		return SurveyDone{Attempt: a.Attempt, Err: fmt.Errorf("load token: %w", l.err)}
	}
	return SurveyDone{Attempt: a.Attempt, Answers: answers, Token: l.token}
}

// acquireToken takes the token and grants the epoch locally. From then on this node rejects lower
// epochs (R3).
func (j *jobs) acquireToken(ctx context.Context, a AcquireToken) Event {
	o := j.r.o
	if a.First && o.SaveFirstEpoch != nil {
		if err := o.SaveFirstEpoch(a.Record.Epoch); err != nil {
			return TokenLost{Attempt: a.Attempt, Err: err}
		}
	}
	a.Record.Time = o.Now()
	_, err := o.Store.CompareAndSet(ctx, a.Rev, a.Record)
	if err == nil {
		failpoint.Hit(failpoint.TokenTaken)
		err = o.Fence.Grant(a.Record.Epoch, o.Node, a.Record.Sync)
	}
	if errors.Is(err, ErrFailed) {
		j.r.Failed(err) // a failed store or fence stays unusable until a restart
	}
	if err != nil {
		return TokenLost{Attempt: a.Attempt, Err: err}
	}
	return TokenWon{Attempt: a.Attempt}
}

// startEpoch starts the epoch and makes this node a voter once the first record is committed. Its
// log then defines the history, even if it was blank or possibly incomplete before (R11).
func (j *jobs) startEpoch(ctx context.Context, a StartEpoch) Event {
	stop := j.watchCatchUp(ctx, a.Attempt, a.Start.Epoch, a.Start.Sync.Members)
	lsn, err := j.r.o.Host.StartEpoch(ctx, a.Start)
	stop()
	if err == nil {
		err = j.r.o.Fence.SetVoter(true)
	}
	if errors.Is(err, ErrFailed) {
		j.r.Failed(err)
	}
	return EpochStarted{Attempt: a.Attempt, LSN: lsn, Err: err}
}

func (j *jobs) fencePeers(ctx context.Context, a FencePeers) Event {
	h := j.r.o.Host
	if err := h.StopFollowing(ctx); err != nil {
		return FenceDone{Attempt: a.Attempt, Err: fmt.Errorf("stop following: %w", err)}
	}
	return FenceDone{Attempt: a.Attempt, Answers: h.FencePeers(ctx, a.Epoch, j.r.o.Node, a.Next)}
}
