package group

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/cespare/xxhash/v2"

	"repld/failover"
	"repld/internal/archive"
	"repld/internal/group/archiving"
	"repld/internal/group/promoteplan"
	"repld/internal/group/refusal"
	"repld/internal/group/salvage"
	"repld/internal/operate/admin"
	"repld/internal/operate/events"
	"repld/internal/recovery"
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
	t, _ := targetOf(req)
	if _, err := recovery.NewSearch(t, recovery.Point{}); err != nil || req.Plan {
		return err
	}
	if err := p.hold.Begin("promotion to a moment"); err != nil {
		return err
	}
	held := fmt.Sprintf("%s is held at LSN %d", p.o.Name, p.state.Applied().LSN)
	p.changes = append(p.changes, held)
	p.report(held)
	return nil
}

// remedyFurtherBehind is the remedy if a node has applied records after the recovery target.
const remedyFurtherBehind = "use a node that is further behind, or restore a backup"

// targetOf returns the recovery target of a request, and describes it.
func targetOf(req admin.PromoteRequest) (_ recovery.Target, why string) {
	switch {
	case req.Before != "":
		since := admin.ValueOrZero(req.AfterTime)
		return recovery.Target{Before: req.Before, After: req.After, Since: since}, salvage.CutBefore + req.Before
	case req.ToTime != nil:
		return recovery.Target{Time: *req.ToTime}, "at " + req.ToTime.UTC().Format(time.RFC3339Nano)
	}
	return recovery.Target{LSN: req.ToLSN}, cmp.Or(req.CutWhy, fmt.Sprintf("at LSN %d", req.ToLSN))
}

// findTarget resolves the recovery target in the log and the archived frames that continue it.
// Those are taken in either case, so that salvage finds them (R9).
func (p *promotion) findTarget(ctx context.Context) (*promoteplan.Target, error) {
	t, why := targetOf(p.req)
	applied := p.state.Applied()
	c := p.listArchive(ctx, p.log.End())
	p.archived = &c
	p.noteOmissions(c)
	s, err := p.search(ctx, t, applied.LSN)
	if err == nil {
		err = p.checkFound(t, s, applied.LSN)
	}
	if err == nil {
		err = p.checkAgainstPlan(s.LSN)
	}
	if err != nil {
		return nil, err
	}
	m := &admin.RecoveryTarget{
		At: s.At, LSN: s.LSN, Time: s.Time, Why: why, Applied: applied, Held: p.self.IsOnHold(),
		Quarantined: uint64(max(p.log.Durable().LSN, c.End.LSN) - s.LSN),
		Matched:     s.Mistake.Matches, MatchedEffects: s.Mistake.Effects,
	}
	p.target = m
	if err := p.history.DescribeTarget(m, s.Partial); err != nil {
		return nil, err
	}
	if p.req.Plan || p.req.CutWhy == "" { // otherwise the request comes from a plan
		if err := p.inspectRollback(ctx); err != nil {
			return nil, err
		}
	}
	cut := failover.Cut{At: m.At, LSN: m.LSN, Why: why}
	if m.LSN > c.From.LSN {
		// R5 is applied to the log as it is. The cut moves once the frames are appended.
		cut = failover.Cut{At: c.From, LSN: c.From.LSN, Why: why}
	}
	return &promoteplan.Target{RecoveryTarget: *m, Cut: cut, TimeNotReached: !s.Reached}, nil
}

// frames returns the log of this node, continued by the archive.
func (p *promotion) frames(ctx context.Context) archive.Frames {
	return recovery.Join(recovery.FromLog(ctx, p.log, p.archived.From.LSN), p.archived.Frames(ctx))
}

// search reads the records that can decide the target. Applied ones cannot be undone, so it reads
// them only if --after or --since includes them.
func (p *promotion) search(ctx context.Context, t recovery.Target, applied wal.LSN) (*recovery.Search, error) {
	start := max(applied, min(t.LSN, p.archived.From.LSN))
	appliedAt, _ := p.log.TimeOf(applied) // zero if the log does not have it
	excluded := t.After >= applied || (!appliedAt.IsZero() && t.Since.After(appliedAt))
	if t.Before != "" && !excluded {
		if t.After != 0 || !t.Since.IsZero() {
			start = max(t.After, p.log.Start().LSN)
		}
		if start > t.After {
			p.notes = append(p.notes, fmt.Sprintf("the records up to LSN %d are not searched, because %s has "+
				"applied them; if the mistake may have begun there, see replctl log grep", start, p.o.Name))
		}
	}
	from, err := p.log.PositionAt(start)
	if err != nil {
		return nil, err
	}
	written, _ := p.log.TimeOf(from.LSN)
	s, err := recovery.NewSearch(t, recovery.PointAt(from, written))
	if err != nil || s.Reached {
		return s, err
	}
	err = p.frames(ctx)(from, func(f *wal.Frame) error {
		from = f.End()
		return s.Add(f)
	})
	if errors.Is(err, archiving.ErrUnreadable) && from.LSN >= p.archived.From.LSN {
		p.noteArchiveProblem(from.LSN, err)
		return s, nil
	}
	return s, err
}

// checkFound refuses a target that is missing, in doubt, or before the applied position.
func (p *promotion) checkFound(t recovery.Target, s *recovery.Search, applied wal.LSN) error {
	name := p.o.Name
	reason, fact, remedy := failover.ReasonTargetApplied, "", remedyFurtherBehind
	byTime := p.req.ToTime != nil
	switch doubt := s.Check(p.now()); {
	case t.LSN != 0 && t.LSN < applied:
		fact = fmt.Sprintf("LSN %d is before the applied position of %s (LSN %d), and applied records "+
			"cannot be undone", t.LSN, name, applied)
	case s.LSN < applied:
		fact = fmt.Sprintf("%s has already applied LSN %d, the first match of %q", name, s.Mistake.LSN, t.Before)
		remedy += fmt.Sprint("; to keep the matches that it has applied, use --after ", applied)
	case doubt != nil:
		return refusal.UsageError(failover.ReasonTargetNotReached, doubt.Error(), recovery.RemedyWrongTimes)
	case byTime && s.LSN == 0:
		return refusal.UsageError(failover.ReasonTargetNotReached,
			name+" has no record from before the target time", "choose a later target")
	case t.Time.After(p.now().Add(archive.FutureSlack)):
		return refusal.UsageError(failover.ReasonTargetNotReached, "the target time is in the future",
			fmt.Sprint("check its time zone; to keep all records, use --to-lsn ", s.LSN))
	case byTime && s.Time.IsZero():
		fact = fmt.Sprintf("%s cannot tell whether its state at LSN %d is older than the target time", name, applied)
		remedy = fmt.Sprintf("use --to-lsn %d if it is, or else %s", applied, remedy)
	case byTime && s.Time.After(t.Time):
		fact = fmt.Sprintf("%s has already applied records up to %s, which is after the target time %s",
			name, s.Time.UTC().Format(time.RFC3339Nano), t.Time.UTC().Format(time.RFC3339Nano))
	case byTime || s.Reached:
		return nil
	case t.Before != "":
		reason = failover.ReasonTargetNotReached
		fact = fmt.Sprintf("no record after LSN %d matches %q, and %s has applied up to LSN %d",
			max(applied, t.After), t.Before, name, applied)
		remedy = "search with replctl log grep, and if the record is already applied here, " + remedy
	default:
		reason = failover.ReasonTargetNotReached
		fact = fmt.Sprintf("the log of %s ends at LSN %d, before LSN %d", name, s.LSN, t.LSN)
		remedy = "choose an earlier target, or use a node that has those records"
	}
	return refusal.UsageError(reason, fact, remedy)
}

// moveCutToTarget sets the cut after the archived frames up to the target have been appended.
func (p *promotion) moveCutToTarget() error {
	m, end := p.target, p.log.Durable().LSN
	if end < m.LSN || !p.store.OnLocalLog(m.At) {
		return fmt.Errorf("the log no longer has the recovery target %s: repeat the command", m.At)
	}
	m.Quarantined = uint64(end - m.LSN)
	p.plan.Options.Cut = &failover.Cut{At: m.At, LSN: m.LSN, Why: m.Why}
	return p.history.DescribeTarget(m, nil)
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

// checkAgainstPlan records a plan with a relative time in the journal, which survives a restart. It
// refuses a run that would keep more than such a plan, unless the node has been promoted since.
func (p *promotion) checkAgainstPlan(lsn wal.LSN) error {
	ago, err := time.ParseDuration(p.req.Ago)
	if err != nil {
		return nil // the target does not move
	}
	// The journal must not name keys.
	target := fmt.Sprintf("%s-%x", ago, xxhash.Sum64String(p.req.Before))
	if !p.req.AcceptCut {
		p.events.Record(events.Plan, "rollback planned", slog.String("plan", target), slog.String("to", fmt.Sprint(lsn)))
		return nil
	}
	planned := lsn
	journal, _ := p.events.Since(0, 0)
	for _, e := range journal {
		if e.AttrText("plan") == target && time.Since(e.Time) < recovery.PlanLifetime {
			_, _ = fmt.Sscan(e.AttrText("to"), &planned) // written above
		} else if e.Kind == events.Role && e.AttrText("new") == admin.RoleActive {
			planned = lsn
		}
	}
	if lsn <= planned {
		return nil
	}
	fact := fmt.Sprintf("%s ago meant LSN %d in the plan, and would now keep the records up to LSN %d", p.req.Ago, planned, lsn)
	remedy := fmt.Sprintf("for the target of the plan, use --to-lsn %d; for a later one, add --plan first", planned)
	return refusal.Error(refusal.New(refusal.ReasonLaterThanPlan, fact, remedy))
}
