package group

import (
	"context"
	"fmt"
	"os/exec"
	"sync/atomic"
	"time"

	"repld/failover"
	"repld/internal/base/aligntick"
	"repld/internal/base/quiesce"
	"repld/internal/group/peers"
	"repld/internal/group/refusal"
	"repld/internal/operate/admin"
	"repld/internal/operate/hooks"
)

const (
	// blockerCheckInterval is how often a node checks for promotion blockers.
	blockerCheckInterval = 2 * time.Second
	// checksPerTokenProbe is the number of checks per test of whether the token store accepts
	// writes.
	checksPerTokenProbe = 3
)

// promotionBlockers caches the problems, other than its log, that would prevent a promotion of this
// node. The cache lets the node answer a survey without waiting for the disk or the token store.
type promotionBlockers struct {
	hooks      *hooks.Runner
	token      failover.Store
	quiescence *quiesce.Signal

	checkOwner func(context.Context) error

	hookProblem  atomic.Pointer[string]
	tokenProblem atomic.Pointer[string]
}

// writeChecker is a token store that can test whether it would accept a write.
type writeChecker interface {
	Writable(ctx context.Context) error
}

// checkHook checks that the pre_promote program can be executed.
func (o *promotionBlockers) checkHook() {
	unfit := ""
	if command := o.hooks.Options().PrePromote; len(command) > 0 {
		if _, err := exec.LookPath(command[0]); err != nil {
			unfit = fmt.Sprintf("its pre_promote hook cannot be run (%v); fix hooks.pre_promote on that node", err)
		}
	}
	o.hookProblem.Store(&unfit)
}

// checkToken checks that the token store accepts writes, if the store supports such a check.
func (o *promotionBlockers) checkToken(ctx context.Context) {
	unwritten := ""
	if s, ok := o.token.(writeChecker); ok {
		ctx, cancel := context.WithTimeout(ctx, peers.StatusTimeout)
		defer cancel()
		err := s.Writable(ctx)
		if err == nil {
			err = o.checkOwner(ctx)
		}
		if err != nil {
			unwritten = err.Error()
		}
	}
	if was := admin.ValueOrZero(o.tokenProblem.Swap(&unwritten)); unwritten != "" || was != "" {
		o.quiescence.Wake() // so that the cluster monitor reports the change
	}
}

// checkNow runs all checks and returns why a promotion of this node would be refused regardless of
// its log, or nil if it would not.
func (o *promotionBlockers) checkNow(ctx context.Context) *failover.Refusal {
	o.checkHook()
	o.checkToken(ctx)
	if why := admin.ValueOrZero(o.tokenProblem.Load()); why != "" {
		return new(refusal.New(failover.ReasonTokenStore, "the token cannot be written: "+why, "let this node write to the token store"))
	}
	if why := admin.ValueOrZero(o.hookProblem.Load()); why != "" {
		return new(refusal.New(failover.ReasonUnfit, why, ""))
	}
	return nil
}

// run refreshes the cached results until ctx is done.
func (o *promotionBlockers) run(ctx context.Context) error {
	t := aligntick.NewTicker(blockerCheckInterval)
	defer t.Stop()
	for round := 0; ; round++ {
		o.checkHook()
		if round%checksPerTokenProbe == 0 {
			o.checkToken(ctx)
		}
		select {
		case <-t.C:
		case <-ctx.Done():
			return nil
		}
	}
}
