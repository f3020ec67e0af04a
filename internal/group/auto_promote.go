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
	"repld/internal/group/restore/rules"
	"repld/wal"
)

// autoPromoter promotes this node when it wins an election, without an operator's request.
type autoPromoter struct {
	o         *Options
	mayShrink func() bool // reports whether an epoch may start with a reduced sync set
	lineage   rules.Lineage
	opened    time.Time
	hook      *prePromoteHook
	runner    *failover.Runner
	voter     *election.Voter
	log       *wal.Log
	logger    *slog.Logger

	knownLag         election.KnownLag // how far this node is behind the active
	manualPromotions atomic.Int32      // number in progress; they block automatic promotion
	lossAllowed      atomic.Bool       // max_loss allowed data loss in the current promotion
	hookDecision     hookApprovalCache // owned by promote

	activeService atomic.Pointer[failover.Service] // from the most recent heartbeat of an active
}

// promote promotes this node under rule R5. If R5 is not met, it retries with data loss allowed,
// provided that the loss is within max_loss.
func (a *autoPromoter) promote(ctx context.Context, m failover.Promote) error {
	if a.manualPromotions.Load() > 0 {
		return errors.New("a manual promotion of this node is in progress")
	}
	say := func(text string) { a.logger.Info("promotion", "progress", text) }
	opts := failover.PromoteOptions{Reason: m.Reason, Vacant: true, Shrink: a.mayShrink()}
	if a.awaitsPreparedStandby() {
		opts.Shrink = false
	}
	if err := a.runPrePromoteHook(ctx, m.Vacant, opts, say); err != nil {
		return err
	}
	_, err := tryPromote(ctx, a.runner, opts, say)
	var refused *failover.RefusedError
	if !errors.As(err, &refused) {
		return err
	}
	if !a.o.Failover.AllowsLoss() {
		return err
	}
	if old := a.voter.ActiveInMaintenance(); old != "" {
		return fmt.Errorf("%w; max_loss does not apply: node %s has been unreachable since before maintenance ended and may still be serving; stop it, then run replctl promote", err, old)
	}
	said, ok := a.checkMaxLoss(refused.Plan)
	if !ok {
		return fmt.Errorf("%w; max_loss does not allow the loss: %s", err, said)
	}
	a.logger.Warn("promoting with data loss allowed by max_loss", "loss", said)
	a.lossAllowed.Store(true)
	defer a.lossAllowed.Store(false)
	opts.Reason, opts.AllowDataLoss = m.Reason+"; max_loss consents: "+said, true
	if err := a.runPrePromoteHook(ctx, m.Vacant, opts, say); err != nil {
		return err
	}
	_, err = tryPromote(ctx, a.runner, opts, say)
	return err
}

// preparedPatience is how long a standby may take to open the state that a restore has prepared.
const preparedPatience = 10 * time.Second

// awaitsPreparedStandby reports whether the first epoch of a restored history should wait for a
// standby. That looks blank, but needs no seeding, so no write need have a single copy.
func (a *autoPromoter) awaitsPreparedStandby() bool {
	first := a.log.End().Epoch < a.lineage.Epoch
	return a.lineage.Prepared && first && time.Since(a.opened) < preparedPatience
}

// checkMaxLoss describes the data loss that plan p may cause and reports whether it is within
// max_loss.
func (a *autoPromoter) checkMaxLoss(p failover.Plan) (summary string, ok bool) {
	f, now := &a.o.Failover, a.o.Clock()
	if a.knownLag.ActiveEndLSN() == 0 {
		return "the loss is unknown, because this node has received no heartbeat from the old active since it started", false
	}
	records, age := a.knownLag.MissingRecords(p.Target.LSN, now)
	perRecord := meanRecordBytes(a.log.Segments(), a.log.Stats())
	bytes := int64(min(float64(records)*perRecord, math.MaxInt64/2))
	summary = fmt.Sprintf("%d records known to be missing, about %d bytes; last fully caught up %s ago", records, bytes, age.Round(time.Millisecond))
	ok = (f.MaxLossRecords == 0 || records <= uint64(max(0, f.MaxLossRecords))) &&
		(f.MaxLossBytes == 0 || bytes <= int64(f.MaxLossBytes)) &&
		(f.MaxLossTime == 0 || age <= f.MaxLossTime)
	return summary, ok
}

// meanRecordBytes returns the higher of two means: of the records in the log, and of those since
// the start. Either may have too few to tell, as after a purge.
func meanRecordBytes(segments []wal.SegmentInfo, appended wal.Stats) float64 {
	var bytes, records float64
	for _, s := range segments {
		bytes += float64(s.Bytes)
		records += float64(s.Last + 1 - s.First)
	}
	return max(bytes/max(records, 1), float64(appended.Bytes)/float64(max(appended.Records, 1)))
}

// hookApprovalCache caches the approvals that pre_promote has given since the active was lost.
type hookApprovalCache struct {
	// vacant is the time since which there has been no active. A new value resets the cache.
	vacant failover.Mono
	until  [2]failover.Mono // expiry of the approval without [0] and with [1] data loss
}

// hookDecisionTTL is how long an approval by pre_promote stays valid. The time that the hook may
// need for the other kind of approval is added to it.
const hookDecisionTTL = failover.Mono(time.Minute)

// runPrePromoteHook runs pre_promote for a promotion that the voters support. Votes are valid for
// only two heartbeats, because the active may come back. If the hook takes longer,
// runPrePromoteHook returns an error so that the election is repeated, and caches the approval so
// that the hook is not.
func (a *autoPromoter) runPrePromoteHook(ctx context.Context, vacant failover.Mono, opts failover.PromoteOptions, progress func(string)) error {
	w, kind, began := &a.hookDecision, 0, a.o.Clock()
	if opts.AllowDataLoss {
		kind = 1
	}
	if w.vacant != vacant {
		*w = hookApprovalCache{vacant: vacant}
	}
	if began < w.until[kind] {
		return nil
	}
	if err := a.hook.run(ctx, opts, progress); err != nil {
		return err
	}
	now := a.o.Clock()
	took := time.Duration(now - began)
	if took <= 2*a.o.Heartbeat.Interval {
		return nil
	}
	w.until[kind] = now + 3*failover.Mono(took) + hookDecisionTTL
	return fmt.Errorf("the pre_promote hook approved after %s; the votes have expired, so the election is repeated", took.Round(time.Millisecond))
}
