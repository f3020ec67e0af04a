package group

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"repld/failover"
	"repld/internal/base/plural"
	"repld/internal/base/sleep"
	"repld/internal/group/refusal"
	"repld/internal/operate/admin"
)

// takeOver has the role state machine promote this node.
func (pr *promoter) takeOver(ctx context.Context, opts failover.PromoteOptions, emit func(admin.Event)) (admin.PromoteResult, error) {
	began := time.Now()
	lines := make(chan string, 16)
	drained := make(chan struct{})
	go func() { // emit may be called from one goroutine only
		defer close(drained)
		for line := range lines {
			emit(admin.Event{Message: line})
		}
	}()
	previous, applied := pr.fence.Epoch(), pr.state.Applied().LSN
	if end := pr.log.Durable().LSN; end > applied {
		lines <- fmt.Sprintf("replaying %s from the local log will take about %.1f s",
			plural.Count(end-applied, "record"), pr.store.ReplayTime(applied, end).Seconds())
	}
	res, err := tryPromote(ctx, pr.runner, opts, func(line string) {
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
	r := pr.promoteResult(res.Plan)
	r.Already, r.Previous, r.Millis = res.Already, previous, float64(time.Since(began).Microseconds())/1000
	if errors.Is(err, failover.ErrClosed) {
		err = fmt.Errorf("node %s stopped during its promotion: %w", pr.o.Name, err)
	}
	if errors.Is(err, failover.ErrBusy) && pr.runner.CatchingUp() {
		err = fmt.Errorf("%w, and waits for a copy to catch up; replctl status shows its progress, and how to serve sooner", err)
	}
	if epoch := pr.fence.Epoch(); err != nil && epoch > previous {
		const granted = "epoch %d was granted, so the nodes that accepted it " +
			"follow no earlier active"
		if refused != nil {
			r.Changes = []string{fmt.Sprintf(granted, epoch)}
		} else if pr.fence.Holder() == pr.o.Name {
			err = fmt.Errorf("%w; "+granted+"; see replctl status", err, epoch)
		}
	}
	r.Replay = uint64(max(res.Plan.Target.LSN, applied) - applied)
	if err == nil {
		r.Epoch, r.Allowed = res.Epoch, true
		r.ReplaySec = time.Duration(pr.host.replayDuration.Load()).Seconds()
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
// another node was promoted concurrently (test/FAULTS.md, H7) or a node failed after the survey;
// the next survey sees the new situation. It also retries while an automatic promotion of this node
// is running, because that one may be refused where this one is allowed.
func tryPromote(
	ctx context.Context, runner *failover.Runner, opts failover.PromoteOptions, progress func(string),
) (failover.Result, error) {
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
		if sleep.For(ctx, time.Duration(20+rand.IntN(100))*time.Millisecond) != nil {
			return res, err
		}
	}
}

// promoteResult converts a promotion plan to its admin API form.
func (pr *promoter) promoteResult(p failover.Plan) admin.PromoteResult {
	st := pr.fence.State()
	r := admin.PromoteResult{
		Node: pr.o.Name, Allowed: p.Allowed, Epoch: p.Epoch, Previous: st.Epoch(), From: p.Target, Source: p.Source, Sync: p.Next,
		LostFrom: p.Loss.From, LostTo: p.Loss.To, Have: p.Have, Missing: p.Missing, Reasons: p.Reasons,
		Refusals: refusal.List(p.Refusals...),
	}
	if p.Loss != (failover.Loss{}) {
		r.LossSummary = p.Loss.String()
	} else if disputed := pr.lineage.disputedBy(p); len(disputed) > 0 {
		r.LossSummary = fmt.Sprintf("committed records that only %v still have; see replctl status", disputed)
	}
	if at := pr.state.Applied().LSN; p.Target.LSN > at {
		r.Replay = uint64(p.Target.LSN - at)
		r.ReplaySec = pr.store.ReplayTime(at, p.Target.LSN).Seconds()
	}
	return r
}

// ConfirmActive runs before a command reports that this node is already the active. It returns an
// error if neither the lease nor the shared token store confirms the node's role.
func (pr *promoter) ConfirmActive(ctx context.Context) error {
	if !pr.self.Active() || !pr.token.Shared() {
		return nil
	}
	if pr.policy.leaseNeedsMajority() && pr.voter.RenewLease(pr.lease) {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, tokenReadTimeout)
	defer cancel()
	token, err := pr.token.Load(ctx)
	if err == nil && token.Epoch > pr.fence.Epoch() {
		err = fmt.Errorf("the token has gone to %s in epoch %d", token.Holder, token.Epoch)
	}
	if err == nil {
		return nil
	}
	return &admin.Error{Code: admin.CodeFailed, Message: fmt.Sprintf(
		"node %s cannot confirm that it is still the active: %v; see replctl status", pr.o.Name, err)}
}
