package group

import (
	"context"
	"errors"
	"fmt"

	"repld/failover"
	"repld/internal/group/refusal"
	"repld/internal/operate/hooks"
	"repld/wal"
)

// prePromoteHook runs the pre_promote hook. No other code calls that hook.
type prePromoteHook struct {
	hooks  *hooks.Runner
	fence  *failover.Fence
	log    *wal.Log
	active func() bool
}

// run runs the pre_promote hook, if one is configured, and returns an error if it rejects the
// promotion. It is called before anything is changed.
func (p *prePromoteHook) run(ctx context.Context, opts failover.PromoteOptions, progress func(string)) error {
	if p.active() {
		return nil
	}
	return p.ask(ctx, opts, progress)
}

// ask is like run, but also asks on the active, which a quorum recovery promotes again.
func (p *prePromoteHook) ask(ctx context.Context, opts failover.PromoteOptions, progress func(string)) error {
	if !p.hooks.HasPrePromote() {
		return nil
	}
	progress("running the pre_promote hook")
	in := hooks.Input{Epoch: p.fence.Epoch(), Holder: p.fence.Holder(), Reason: opts.Reason, AllowDataLoss: opts.AllowDataLoss, Position: fmt.Sprint(p.log.Durable())}
	err := p.hooks.RunPrePromote(ctx, in)
	if err != nil && ctx.Err() != nil {
		err = errors.Join(err, context.Cause(ctx))
	}
	if err != nil {
		fact := fmt.Sprintf("the pre_promote hook rejected this promotion: %v", err)
		err = refusal.Error(refusal.New(refusal.ReasonHookRejected, fact, "resolve what the hook reports, then try again"))
	}
	return err
}
