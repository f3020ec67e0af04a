package group

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"sync/atomic"
	"time"

	"repld/failover"
	"repld/internal/group/election"
	"repld/wal"
)

// accord promotes this node when the voters support it and no person has asked.
type accord struct {
	o       *Options
	shrinks func() bool // an epoch may begin with fewer copies than configured
	hook    *prePromote
	runner  *failover.Runner
	voter   *election.Voter
	log     *wal.Log
	logger  *slog.Logger

	exposure  election.Exposure // what the active was heard to have
	urged     atomic.Int32      // persons whose promotion of this node is under way: it begins none of its own accord meanwhile
	consented atomic.Bool       // max_loss consented to the promotion under way
	hookWord  hookWord          // owned by promote

	activeService atomic.Pointer[failover.Service] // of the active that was heard last
}

// promote promotes this node by the rule R5, and with the consent of max_loss when that is not met.
func (a *accord) promote(ctx context.Context, m failover.Promote) error {
	if a.urged.Load() > 0 {
		return errors.New("a manual promotion of this node is in progress")
	}
	say := func(text string) { a.logger.Info("promotion", "progress", text) }
	opts := failover.PromoteOptions{Reason: m.Reason, Vacant: true, Shrink: a.shrinks()}
	if err := a.askForVotes(ctx, m.Vacant, opts, say); err != nil {
		return err
	}
	_, err := tryPromote(ctx, a.runner, opts, say)
	var refused *failover.RefusedError
	if !errors.As(err, &refused) {
		return err
	}
	if !a.o.Failover.MaxLoss.set() {
		return err
	}
	if old := a.voter.PausedStill(); old != "" {
		return fmt.Errorf("%w; max_loss does not apply: node %s has been unreachable since before maintenance ended and may still be serving; stop it, then run replctl promote", err, old)
	}
	said, ok := a.consents(refused.Plan)
	if !ok {
		return fmt.Errorf("%w; max_loss does not allow the loss: %s", err, said)
	}
	a.logger.Warn("promoting with data loss allowed by max_loss", "loss", said)
	a.consented.Store(true)
	defer a.consented.Store(false)
	opts.Reason, opts.AllowDataLoss = m.Reason+"; max_loss consents: "+said, true
	if err := a.askForVotes(ctx, m.Vacant, opts, say); err != nil {
		return err
	}
	_, err = tryPromote(ctx, a.runner, opts, say)
	return err
}

// consents weighs what a promotion as planned may lose against max_loss.
func (a *accord) consents(p failover.Plan) (said string, ok bool) {
	m, now := a.o.Failover.MaxLoss, a.o.Clock()
	if a.exposure.Seen() == 0 {
		return "the loss is unknown, because this node has received no heartbeat from the old active since it started", false
	}
	records, age := a.exposure.Beyond(p.Target.LSN, now)
	perRecord := 0.0
	if n := a.log.Durable().LSN - a.log.Start().LSN; n > 0 {
		perRecord = float64(a.log.Bytes()) / float64(n)
	}
	bytes := int64(min(float64(records)*perRecord, math.MaxInt64/2))
	said = fmt.Sprintf("%d records known to be missing, about %d bytes; last fully caught up %s ago", records, bytes, age.Round(time.Millisecond))
	ok = (m.Records == 0 || records <= m.Records) && (m.Bytes == 0 || bytes <= m.Bytes) && (m.Time == 0 || age <= m.Time)
	return said, ok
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
func (a *accord) askForVotes(ctx context.Context, vacant failover.Mono, opts failover.PromoteOptions, progress func(string)) error {
	w, kind, began := &a.hookWord, 0, a.o.Clock()
	if opts.AllowDataLoss {
		kind = 1
	}
	if w.vacant != vacant {
		*w = hookWord{vacant: vacant}
	}
	if began < w.until[kind] {
		return nil
	}
	if err := a.hook.ask(ctx, opts, progress); err != nil {
		return err
	}
	now := a.o.Clock()
	took := time.Duration(now - began)
	if took <= 2*a.o.Heartbeat {
		return nil
	}
	w.until[kind] = now + 3*failover.Mono(took) + hookKeeps
	return fmt.Errorf("the pre_promote hook approved after %s; the votes have expired, so the election is repeated", took.Round(time.Millisecond))
}
