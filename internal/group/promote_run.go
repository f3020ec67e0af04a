package group

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"repld/failover"
	"repld/internal/operate/admin"
)

// takeOver has the role state machine promote this node.
func (a API) takeOver(ctx context.Context, opts failover.PromoteOptions, emit func(admin.Event)) (admin.PromoteResult, error) {
	began := time.Now()
	lines := make(chan string, 16)
	drained := make(chan struct{})
	go func() { // emit may be called from one goroutine only
		defer close(drained)
		for line := range lines {
			emit(admin.Event{Message: line})
		}
	}()
	previous, applied := a.Fence.Epoch(), a.State.Applied().LSN
	if end := a.Group.Log.Durable().LSN; end > applied {
		lines <- fmt.Sprintf("replaying %d records from the local log will take about %.1f s", end-applied, a.Store.ReplayTime(applied, end).Seconds())
	}
	res, err := tryPromote(ctx, a.Runner, opts, func(line string) {
		select {
		case lines <- line:
		default: // a slow progress reader must not delay the promotion
		}
	})
	close(lines)
	<-drained
	var refused *failover.RefusedError
	if errors.As(err, &refused) {
		res.Plan = refused.Plan
	}
	r := a.promoteResult(res.Plan)
	r.Already, r.Previous, r.Millis = res.Already, previous, float64(time.Since(began).Microseconds())/1000
	if refused != nil && a.Fence.Epoch() > previous {
		r.Changes = []string{fmt.Sprintf("epoch %d was granted, so the nodes that accepted it follow no earlier active", a.Fence.Epoch())}
	}
	r.Replay = uint64(max(res.Plan.Target.LSN, applied) - applied)
	if err == nil {
		r.Epoch, r.Allowed = res.Epoch, true
		r.ReplaySec = time.Duration(a.replayDuration.Load()).Seconds()
	}
	return r, err
}

const (
	promoteAttempts = 3 // maximum attempts in tryPromote
	// busyTimeout limits the wait for another promotion of this node, which may be blocked on a
	// token store that has no quorum.
	busyTimeout = 15 * time.Second
)

// tryPromote promotes this node and retries if the fence phase is refused. That happens when
// another node was promoted concurrently (docs/faults.md, H7) or a node failed after the survey;
// the next survey sees the new situation. It also retries while an automatic promotion of this node
// is running, because that one may be refused where this one is allowed.
func tryPromote(ctx context.Context, runner *failover.Runner, opts failover.PromoteOptions, progress func(string)) (failover.Result, error) {
	began := time.Now()
	for attempt := 1; ; attempt++ {
		res, err := runner.Promote(ctx, opts, progress)
		for errors.Is(err, failover.ErrBusy) && time.Since(began) < busyTimeout && ctx.Err() == nil {
			time.Sleep(20 * time.Millisecond)
			res, err = runner.Promote(ctx, opts, progress)
		}
		var refused *failover.RefusedError
		if !errors.As(err, &refused) || refused.Phase != "fence" || attempt == promoteAttempts {
			return res, err
		}
		progress(fmt.Sprintf("attempt %d: %v; trying again", attempt, err))
		select {
		case <-time.After(time.Duration(20+rand.IntN(100)) * time.Millisecond):
		case <-ctx.Done():
			return res, err
		}
	}
}
