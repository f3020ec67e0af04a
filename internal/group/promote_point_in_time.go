package group

import (
	"context"
	"fmt"
	"time"

	"repld/failover"
	"repld/internal/group/promoteplan"
	"repld/internal/group/refusal"
	"repld/internal/operate/admin"
	"repld/internal/recovery/predicate"
	"repld/wal"
)

// holdForTarget validates a recovery target, if there is one, and puts the node on hold, so that a
// lagged standby cannot apply records past the target while the operator decides.
func (p *promotion) holdForTarget() error {
	req, n := p.req, 0
	for _, given := range []bool{req.ToLSN != 0, req.ToTime != nil, req.Before != ""} {
		if given {
			n++
		}
	}
	switch {
	case n == 0:
		return nil
	case n > 1:
		return admin.UsageErrorf("specify exactly one recovery target: --to-lsn, --to-time or --before")
	case p.self.Active():
		fact := "node " + p.o.Name + " is the active and has already applied every acknowledged write"
		return refusal.UsageError(failover.ReasonTargetApplied, fact, "promote a lagged standby or restore a backup")
	}
	if req.Before != "" {
		if _, err := predicate.Parse(req.Before); err != nil {
			return err
		}
	}
	if req.Plan {
		return nil
	}
	if err := p.hold.Begin("promotion to a moment"); err != nil {
		return err
	}
	held := fmt.Sprintf("%s is held at LSN %d", p.o.Name, p.state.Applied().LSN)
	p.changes = append(p.changes, held)
	p.report(held)
	return nil
}

// findTarget resolves the recovery target in the log, or else in the archived frames that continue
// it. Those are taken in either case, so that salvage finds them (R9).
func (p *promotion) findTarget(ctx context.Context) (*promoteplan.Target, error) {
	m, err := p.history.FindRecoveryTarget(ctx, p.req)
	if err != nil && !m.MayFollow {
		return nil, err
	}
	timeNotReached := false
	c := p.listArchive(ctx, p.log.End())
	p.noteOmissions(c)
	if m.MayFollow {
		later, found, readErr := p.history.FindTargetAfter(c.From, p.req, func(fn func(*wal.Frame) error) error { return c.Walk(ctx, fn) })
		if readErr != nil {
			p.noteArchiveProblem(later.LSN, readErr)
		}
		timeNotReached = p.req.ToTime != nil && !found
		// What was read before an error still precedes a target time.
		if (found || p.req.ToTime != nil) && later.LSN > c.From.LSN {
			later.Why, later.Applied = m.Why, m.Applied
			// R5 is applied to the log as it is. The cut moves once the frames are appended.
			m.RecoveryTarget, m.Cut = later, failover.Cut{At: c.From, LSN: c.From.LSN, Why: m.Why}
			err = nil
		} else if found && err != nil { // the first archived record is the mistake
			m, err = p.history.FindRecoveryTarget(ctx, admin.PromoteRequest{ToLSN: later.LSN, CutWhy: m.Why})
		}
	}
	if err == nil && p.req.ToTime != nil && m.LSN == m.Applied.LSN {
		err = p.checkAppliedBy(m.LSN, *p.req.ToTime)
	}
	if err != nil {
		return nil, err
	}
	m.Held, m.Quarantined = p.self.IsOnHold(), max(m.Quarantined, uint64(c.End.LSN-min(m.LSN, c.End.LSN)))
	p.target, p.archived = &m.RecoveryTarget, &c
	if p.req.Plan {
		p.noteUserRollback(ctx)
	}
	return &promoteplan.Target{RecoveryTarget: m.RecoveryTarget, Cut: m.Cut, TimeNotReached: timeNotReached}, nil
}

// checkAppliedBy returns an error unless the last applied record is known to be written by t.
func (p *promotion) checkAppliedBy(applied wal.LSN, t time.Time) error {
	if applied == 0 {
		return nil
	}
	const remedy = "use a node that is further behind, or restore a backup"
	written, err := p.log.TimeOf(applied)
	switch {
	case err != nil:
		fact := fmt.Sprintf("%s cannot tell whether its state at LSN %d is older than the target time (%v)", p.o.Name, applied, err)
		return refusal.UsageError(failover.ReasonTargetApplied, fact, fmt.Sprintf("use --to-lsn %d if it is, or else %s", applied, remedy))
	case written.After(t):
		at := written.UTC().Format(time.RFC3339Nano)
		fact := fmt.Sprintf("%s has already applied records up to %s, which is after the target time", p.o.Name, at)
		return refusal.UsageError(failover.ReasonTargetApplied, fact, remedy)
	}
	return nil
}

// moveCutToTarget sets the cut after the archived frames up to the target have been appended.
func (p *promotion) moveCutToTarget(ctx context.Context) error {
	m, err := p.history.FindRecoveryTarget(ctx, admin.PromoteRequest{ToLSN: p.target.LSN, CutWhy: p.target.Why})
	if err != nil {
		return err
	}
	if !p.store.OnLocalLog(p.target.At) {
		return fmt.Errorf("the log no longer has the recovery target %s: repeat the command", p.target.At)
	}
	m.Held = p.self.IsOnHold()
	p.target, p.plan.Options.Cut = &m.RecoveryTarget, &m.Cut
	return nil
}

// finishRollback ends the hold after a point-in-time promotion.
func (p *promotion) finishRollback(r *admin.PromoteResult) error {
	if err := p.hold.Release(); err != nil {
		return err
	}
	p.changes = append(p.changes, "the hold is released")
	r.Replay = uint64(p.target.LSN - min(p.target.Applied.LSN, p.target.LSN))
	if len(p.o.Peers) > 0 && r.Sync.K == 0 {
		p.report("the other nodes are being rebuilt from this one; until they have caught up, writes are " +
			"acknowledged without a synchronous standby")
	}
	return nil
}
