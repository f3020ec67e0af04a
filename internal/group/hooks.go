package group

import (
	"context"
	"errors"
	"fmt"
	"time"

	"repld/failover"
	"repld/internal/operate/admin"
	"repld/internal/operate/hooks"
)

// askPrePromote returns why the operator's pre_promote does not allow a promotion, nil if it does or there is none. Nothing was changed by then.
func (g *Group) askPrePromote(ctx context.Context, opts failover.PromoteOptions, progress func(string)) error {
	if !g.hooks.Asks() || g.Active() {
		return nil
	}
	progress("hook pre_promote is asked")
	in := hooks.Input{Epoch: g.Fence.Epoch(), Holder: g.Holder(), Reason: opts.Reason, MayLose: opts.AllowDataLoss, Position: fmt.Sprint(g.Log.Durable())}
	err := g.hooks.Ask(ctx, in)
	if err != nil && ctx.Err() != nil {
		err = errors.Join(err, context.Cause(ctx))
	}
	if err != nil {
		err = &admin.Error{Code: admin.CodeRefused, Message: fmt.Sprintf("the operator's hook does not allow this promotion: %v", err)}
	}
	return err
}

// hookWord is what pre_promote has allowed since there is no active, without and with a loss.
type hookWord struct {
	vacant failover.Mono
	until  [2]failover.Mono // for how long that counts
}

// hookKeeps is how long a word of pre_promote counts, besides the time that it may take to ask the other question.
const hookKeeps = failover.Mono(time.Minute)

// askForVotes asks pre_promote for a promotion that voters support. Their support is good for two heartbeats: the active may be back since. So after a hook that took longer the voters are to be
// asked again, which the error says; the hook is not, for a while.
func (g *Group) askForVotes(ctx context.Context, vacant failover.Mono, opts failover.PromoteOptions, progress func(string)) error {
	w, kind, began := &g.hookWord, 0, g.o.Clock()
	if opts.AllowDataLoss {
		kind = 1
	}
	if w.vacant != vacant {
		*w = hookWord{vacant: vacant}
	}
	if began < w.until[kind] {
		return nil
	}
	if err := g.askPrePromote(ctx, opts, progress); err != nil {
		return err
	}
	now := g.o.Clock()
	took := time.Duration(now - began)
	if took <= 2*g.o.Heartbeat {
		return nil
	}
	w.until[kind] = now + 3*failover.Mono(took) + hookKeeps
	return fmt.Errorf("the hook pre_promote allows it, after %s: the voters are asked again", took.Round(time.Millisecond))
}

// SetHooks puts other programs in force.
func (g *Group) SetHooks(o hooks.Options) { g.hooks.Set(o) }
