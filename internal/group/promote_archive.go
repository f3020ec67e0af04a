package group

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"repld/failover"
	"repld/internal/group/archiving"
	"repld/internal/recovery"
	"repld/wal"
)

// The frames that a promotion takes from the archive (R26) are appended as by a standby, and are
// not applied before the epoch starts. Automatic failover never comes here.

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

// takeArchivedFrames appends the frames that the plan found, and returns the last LSN that it took,
// or 0. An archive that fails is noted, and stops only a promotion whose target it holds.
func (p *promotion) takeArchivedFrames(ctx context.Context) (last wal.LSN, err error) {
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
		return last, p.moveCutToTarget()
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
	if p.plan.Distrusted {
		// The frames could hide the evidence that this directory is an older copy (R11).
		if err := p.self.SetDataVoter(false); err != nil {
			return err
		}
	}
	epoch := p.fence.Epoch()
	batches := wal.Batches{
		MaxBytes: recovery.BatchBytes,
		Take:     func(frames []*wal.Frame) error { return p.standby.appendFrames(frames, epoch) },
	}
	err = c.Frames(ctx)(c.From, func(f *wal.Frame) error {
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
