package group

import (
	"context"
	"fmt"

	"repld/failover"
	"repld/internal/group/history/predicate"
	"repld/internal/operate/admin"
	"repld/wal"
)

// promotePointInTime promotes this node with a history that ends at the requested recovery target.
// It first puts the node on hold, so that a lagged standby cannot apply records past the target
// while the operator decides.
func (a API) promotePointInTime(ctx context.Context, req admin.PromoteRequest, opts failover.PromoteOptions, emit func(admin.Event)) (admin.PromoteResult, error) {
	n := 0
	for _, given := range []bool{req.ToLSN != 0, req.ToTime != nil, req.Before != ""} {
		if given {
			n++
		}
	}
	if n != 1 {
		return admin.PromoteResult{}, admin.UsageErrorf("specify exactly one recovery target: --to-lsn, --to-time or --before")
	}
	if a.Active() {
		return admin.PromoteResult{}, admin.UsageErrorf("node %s is the active and has already applied every acknowledged write; promote a lagged standby or restore a backup", a.o.Name)
	}
	if req.Before != "" {
		if _, err := predicate.Parse(req.Before); err != nil {
			// Reject a typo before putting the node on hold.
			return admin.PromoteResult{}, err
		}
	}
	if !req.Plan {
		if err := a.Group.Hold.Begin("promotion to a moment"); err != nil {
			return admin.PromoteResult{}, err
		}
		emit(admin.Event{Message: fmt.Sprintf("%s is held at LSN %d", a.o.Name, a.State.Applied().LSN)})
	}
	m, err := a.Group.History.FindRecoveryTarget(ctx, req)
	if err != nil {
		return admin.PromoteResult{}, err
	}
	m.Held = a.Group.Hold.Info() != nil
	opts.Cut = &m.Cut
	if opts.K == nil {
		// The other nodes cannot ack until they are rebuilt. Package syncset then raises k again.
		opts.K = new(int)
	}
	plan, err := a.Runner.Plan(ctx, opts)
	r := a.promoteResult(plan)
	r.Plan, r.Moment = true, &m.RecoveryTarget
	switch {
	case req.Plan || err != nil:
		return r, toAdminError(err)
	case !plan.Allowed:
		return r, &admin.Error{Code: admin.CodeRefused, Message: (&failover.RefusedError{Plan: plan, Phase: "survey"}).Error()}
	case !req.AcceptCut:
		return r, &admin.Error{Code: admin.CodeRefused, Message: fmt.Sprintf("%d records after LSN %d would be removed from the history; confirmation is required", m.Quarantined, m.LSN)}
	}
	r, err = a.promote(ctx, opts, emit)
	r.Moment = &m.RecoveryTarget
	if err != nil {
		return r, err
	}
	if err := a.Group.Hold.Release(); err != nil {
		return r, err
	}
	r.Replay = uint64(m.LSN - min(m.Applied.LSN, m.LSN))
	emit(admin.Event{Message: "the other nodes are being rebuilt from this one; until they have caught up, writes are acknowledged without a synchronous standby"})
	return r, nil
}

// truncateAtTarget quarantines the records after start.Previous (R9) and truncates the log there.
// It returns the records up to CutAt, which the caller must write again. A crash before the
// epoch-start record only leaves a shorter log: the next promotion continues from a longer one, as
// if nothing had been truncated.
func (g *Group) truncateAtTarget(start wal.EpochStart) ([]wal.Record, error) {
	carried, err := recordsToRewrite(g.Log, start)
	if err != nil {
		return nil, err
	}
	d, err := g.Store.TruncateAt(start.Previous, wal.SaveOptions{Reason: fmt.Sprintf("cut %s by the promotion of %s to epoch %d: %s", start.Cut, g.o.Name, start.Epoch, start.Reason)})
	if err != nil {
		return nil, fmt.Errorf("truncate the history at %s: %w", start.Previous, err)
	}
	g.logger.Warn("history truncated at the operator's request", "at", start.CutAt, "cut", start.Cut, "epoch", start.Epoch, "saved", d.Path, "records", d.Records, "carried", len(carried))
	return carried, nil
}

// recordsToRewrite returns copies of the records between start.Previous and CutAt. They are kept,
// but share a frame with records that are removed.
func recordsToRewrite(log *wal.Log, start wal.EpochStart) (out []wal.Record, err error) {
	if start.CutAt == start.Previous.LSN {
		return nil, nil
	}
	f, err := log.FrameAt(start.CutAt)
	if err != nil {
		return nil, err
	}
	if f.First != start.Previous.LSN+1 || f.Prev != start.Previous.Hash {
		return nil, fmt.Errorf("%w: LSN %d is not in the frame after %s", wal.ErrDiverged, start.CutAt, start.Previous)
	}
	err = f.Each(func(r wal.Record) error {
		if r.LSN <= start.CutAt && r.Kind.Effects() {
			out = append(out, wal.Record{Kind: r.Kind, Payload: append([]byte(nil), r.Payload...)})
		}
		return nil
	})
	return out, err
}
