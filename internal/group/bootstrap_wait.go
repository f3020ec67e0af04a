package group

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"repld/failover"
	"repld/internal/base/sleep"
)

// maxBootstrapPause is the longest time between two checks of a refused bootstrap.
const maxBootstrapPause = time.Second

// bootstrapWait keeps a blank node from repeating a promotion that was refused because the group
// may have had data (R36). That can last until an operator restores it. The detector's backoff does
// not help, because each candidacy of another node resets it.
type bootstrapWait struct {
	reason atomic.Pointer[string]
}

// refusal returns why the node waits, or "" if it does not.
func (w *bootstrapWait) refusal() string {
	if reason := w.reason.Load(); reason != nil {
		return *reason
	}
	return ""
}

// record reports whether err is a refused bootstrap, and keeps it if so.
func (w *bootstrapWait) record(err error) bool {
	if !isRefusedFor(err, failover.ReasonAllBlank) {
		return false
	}
	w.reason.Store(new(err.Error()))
	return true
}

// wait clears the refusal once a survey no longer finds its cause. A survey changes no role. The
// pauses grow slowly, so that a brief fault of the archive does not hold up a new cluster.
func (w *bootstrapWait) wait(ctx context.Context, runner *failover.Runner, pause time.Duration) {
	defer w.reason.Store(nil)
	for sleep.For(ctx, pause) == nil {
		pause = min(pause+pause/10, maxBootstrapPause)
		_, err := runner.Prepare(ctx, failover.PromoteOptions{})
		hidden := isRefusedFor(err, failover.ReasonEpochTaken) // by the attempt of another node
		if !w.record(err) && !hidden {
			return
		}
	}
}

func isRefusedFor(err error, reason failover.Reason) bool {
	refused, ok := errors.AsType[*failover.RefusedError](err)
	return ok && slices.ContainsFunc(refused.Plan.Refusals, func(r failover.Refusal) bool {
		return r.Reason == reason
	})
}
