package group

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"repld/failover"
	"repld/internal/archive"
	"repld/internal/group/archiving"
	"repld/internal/operate/admin"
	"repld/wal"
)

// An operator's promotion that could lose data first takes what the archive has (R26). The node
// appends those frames as a standby, and R5 then judges the longer log like any other. They are not
// applied before the epoch starts. Automatic failover never comes here.

// archivedBatchBytes is the size of the archived frames that are appended with one fsync.
const archivedBatchBytes = 4 << 20

// listArchive returns what the archive adds to a log that ends at from.
func (p *promotion) listArchive(ctx context.Context, from wal.Position) archiving.Continuation {
	if p.shipping {
		return p.ship.Continuation(ctx, from)
	}
	return p.archiver.Continuation(ctx, from)
}

// noteOmissions notes what the archive has, or may have, beyond c.
func (p *promotion) noteOmissions(c archiving.Continuation) {
	if c.Problem != nil {
		p.noteArchiveProblem(c.End.LSN, c.Problem)
	}
	if c.Backup.Ahead(c.End) {
		p.noteArchiveProblem(c.End.LSN,
			fmt.Errorf("it has a backup at LSN %d; to keep those writes, use replctl restore instead", c.Backup.LSN))
	}
}

func (p *promotion) noteArchiveProblem(after wal.LSN, err error) {
	note := fmt.Sprintf("the promotion goes without any records that the archive has after LSN %d: %v", after, err)
	if !slices.Contains(p.notes, note) {
		p.notes = append(p.notes, note)
		p.logger.Warn("promotion cannot use the whole archive", "after", after, "error", err)
	}
}

// noteUnknownWrites records that the archive has writes up to end which no node accounts for, or
// none if end is zero. The new epoch must be above theirs, or a restore would prefer them.
func (p *promotion) noteUnknownWrites(end wal.Position) {
	p.unknownEnd, p.opts.Unproven, p.opts.Above = end, end != wal.Position{}, end.Epoch
}

// mayMissWrites reports whether a missing node can have acknowledged writes that the promotion
// lacks. With private tokens, R5 sees no loss if that node has gone on alone.
func (p *promotion) mayMissWrites() bool { return p.req.AllowDataLoss || !p.token.Shared() }

// planArchive adds the archived frames to the allowed plan r, if it could lose data.
func (p *promotion) planArchive(ctx context.Context, decided failover.Plan, r admin.PromoteResult) (admin.PromoteResult, error) {
	p.distrusted = !p.shipping && !slices.Contains(decided.Have, p.o.Name)
	lossy := p.req.AllowDataLoss || p.mayMissWrites() && len(decided.Missing) > 0
	loss := failover.Loss{To: r.LostTo, Unknown: true}
	var last wal.LSN // the last record that is kept
	switch {
	case p.target != nil && p.archived.Newest().Ahead(p.archived.From):
		if r.From, last = p.target.At, p.target.LSN; last > p.archived.From.LSN {
			r.ArchivedTo = last
		}
		loss = failover.Loss{To: max(r.LostTo, p.archived.End.LSN, p.archived.Newest().LSN), Unknown: decided.Loss.Unknown}
	case p.target == nil && (p.shipping || lossy) && !p.self.Active() && !p.store.Blank():
		var err error
		if r, err = p.compareWithArchive(ctx, r); err != nil || p.archived == nil || !p.archived.End.Ahead(r.From) {
			return r, err
		}
		r.From, r.ArchivedTo, last = p.archived.End, p.archived.End.LSN, p.archived.End.LSN
		loss.To = max(loss.To, r.LostTo)
	default:
		return r, nil
	}
	applied := p.state.Applied().LSN
	r.Epoch, r.Replay = max(r.Epoch, r.From.Epoch+1), uint64(last-min(applied, last))
	if p.shipping {
		r.LossSummary = p.shippedLoss(last)
		return r, nil
	}
	if loss.From = last + 1; loss.To < loss.From {
		loss.To = 0
	}
	r.Source, r.LostFrom, r.LostTo, r.LossSummary = p.o.Name, loss.From, loss.To, loss.String()
	return r, nil
}

// compareWithArchive lists the archive, and sets p.archived if the promotion may take from it. It
// refuses the plan r if that would go without archived writes, unless the operator consents and the
// promotion takes all that it can.
func (p *promotion) compareWithArchive(ctx context.Context, r admin.PromoteResult) (_ admin.PromoteResult, err error) {
	own := p.listArchive(ctx, p.log.End())
	best := own
	if !p.shipping && r.From != own.From && !own.End.Ahead(r.From) && (own.Problem == nil || errors.Is(own.Problem, archive.ErrGap)) {
		best = p.listArchive(ctx, r.From) // the log of another node is adopted
	}
	p.noteOmissions(best)
	newest := best.Newest()
	if own.Newest().Ahead(newest) {
		newest = own.Newest()
	}
	if newest.Ahead(r.From) && !p.shipping && p.lost == nil {
		// The logs may have grown since the survey.
		if _, r, err = p.planWithToken(ctx); err != nil {
			return r, err
		}
	}
	missing, remedy := best.End.Ahead(r.From), ""
	// R5 may see no loss, but the archive shows that it does not know all.
	if newest.Ahead(r.From) && !p.shipping {
		p.noteUnknownWrites(newest)
		r.Epoch = max(r.Epoch, newest.Epoch+1)
		loss := failover.Loss{From: r.From.LSN + 1, To: max(r.LostTo, newest.LSN), Unknown: true}
		if loss.To < loss.From {
			loss.To = 0
		}
		r.LostFrom, r.LostTo, r.LossSummary = loss.From, loss.To, loss.String()
	}
	switch {
	case p.shipping:
	case missing && best.From != own.From:
		remedy = fmt.Sprintf("they continue the log of %s, not that of %s: run replctl promote %[1]s --allow-data-loss", r.Source, p.o.Name)
	case missing && !p.req.AllowDataLoss:
		// Only committed records are archived. Their node may have more, and may still be serving.
		remedy = "a missing node has gone on alone: start it, or, if it is permanently lost, repeat the command " +
			"with --allow-data-loss, which takes them"
	case p.opts.Unproven && !p.req.AllowDataLoss:
		remedy = "a missing node has gone on alone: start it, or, if it is permanently lost, keep its writes with replctl restore, " +
			"or give them up by repeating the command with --allow-data-loss"
	case !missing && (!p.req.AllowDataLoss || r.LostFrom == 0 && len(r.Missing) == 0):
		return r, nil
	}
	if remedy == "" {
		p.archived = &own
		return r, nil
	}
	return refuse(r, fmt.Sprintf("the archive has the records up to LSN %d, but the reachable logs end at LSN %d; %s",
		newest.LSN, r.From.LSN, remedy))
}

// takeArchivedFrames appends the frames that the plan found, and returns the last LSN that it took,
// or 0. An archive that fails is noted, and stops only a promotion whose target it holds.
func (p *promotion) takeArchivedFrames(ctx context.Context) (last wal.LSN, err error) {
	// The hook may have stopped the last active, which then archived the rest of its log.
	if c := p.archived; c == nil || c.End == c.From && !p.hooks.HasPrePromote() {
		return 0, nil
	}
	before := p.log.End()
	if p.shipping {
		err = p.catchUpShipping(ctx)
	} else {
		err = p.appendArchived(ctx)
	}
	end := p.log.End()
	if end != before {
		last = end.LSN
		p.changes = append(p.changes, fmt.Sprintf("the records %d to %d were copied from the archive", before.LSN+1, last))
		p.report(p.changes[len(p.changes)-1])
	}
	if errors.Is(err, archiving.ErrUnreadable) && (p.target == nil || end.LSN >= p.target.LSN) {
		p.noteArchiveProblem(end.LSN, err)
		err = nil
	}
	if err == nil && p.target != nil {
		if last = p.target.LSN; last <= p.archived.From.LSN {
			last = 0 // all that was taken is quarantined
		}
		return last, p.moveCutToTarget(ctx)
	}
	return last, err
}

// appendArchived appends the archived frames. Those after a recovery target are then quarantined
// like this node's own, so that salvage finds them (R9).
func (p *promotion) appendArchived(ctx context.Context) error {
	resume, err := p.follower.pause(ctx)
	defer resume()
	if err != nil {
		return err
	}
	// An automatic attempt may still be waiting for the token store.
	for began := time.Now(); p.self.Role() != failover.RoleStandby && !p.self.Active() &&
		time.Since(began) < busyTimeout && ctx.Err() == nil; {
		time.Sleep(20 * time.Millisecond)
	}
	c := *p.archived
	if c.From != p.log.End() || p.hooks.HasPrePromote() {
		c = p.listArchive(ctx, p.log.End())
		p.noteOmissions(c)
	}
	if c.End == c.From || p.self.Active() {
		return nil
	}
	if p.distrusted {
		// The frames could hide the evidence that this directory is an older copy (R11).
		if err := p.self.SetDataVoter(false); err != nil {
			return err
		}
	}
	epoch := p.fence.Epoch()
	batches := wal.Batches{
		MaxBytes: archivedBatchBytes,
		Take:     func(frames []*wal.Frame) error { return p.standby.appendFrames(frames, epoch) },
	}
	err = c.Walk(ctx, func(f *wal.Frame) error {
		if f.Epoch > epoch {
			if err := p.standby.observeEpochStart(f); err != nil {
				return err
			}
			epoch = f.Epoch
		}
		return batches.Add(f)
	})
	if err == nil || errors.Is(err, archiving.ErrUnreadable) { // the frames before that are valid
		if failed := batches.Flush(); failed != nil {
			err = failed
		}
	}
	p.standby.StreamEnded(err) // it may be a disk error
	return err
}
