package archive

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"repld/wal"
)

// RetentionPolicy is the retention policy of Expire.
type RetentionPolicy struct {
	Keep int           // number of newest backups of the current history to keep, at least 1
	Age  time.Duration // also keep backups younger than this; 0 disables
	// Since, if set, also keeps the backups created at or after that time.
	Since time.Time
	// Grace is how long unreferenced objects are kept, because a running backup may need them. The
	// default is 24 h.
	Grace time.Duration
	Plan  bool // dry run
}

// ExpireResult describes what Expire removed, or would remove in a dry run.
type ExpireResult struct {
	Backups []string `json:"backups"`
	Kept    int      `json:"kept"`
	Objects int      `json:"objects"`
	Chunks  int      `json:"chunks"`
	Bytes   int64    `json:"bytes"`
	Left    string   `json:"left,omitempty"` // why incomplete uploads could not be cleaned up
}

// Expire removes old backups, then the objects that no remaining backup needs, and the log before
// the oldest one. It fails if a manifest is unreadable, because that backup's objects would be
// removed.
func (a *Archive) Expire(ctx context.Context, p RetentionPolicy) (ExpireResult, error) {
	var out ExpireResult
	if p.Keep < 1 {
		return out, errors.New("expire: at least one backup must be kept")
	}
	if p.Grace == 0 {
		p.Grace = 24 * time.Hour
	}
	all, err := a.Backups(ctx)
	if err != nil {
		return out, fmt.Errorf("expire: nothing was removed: %w", err)
	}
	chunks, err := a.Chunks(ctx)
	if err != nil {
		return out, fmt.Errorf("expire: nothing was removed: %w", err)
	}
	kept, expired, err := a.partitionByRetention(ctx, p, all, chunks)
	if err != nil {
		return out, fmt.Errorf("expire: nothing was removed: %w", err)
	}
	out.Kept = len(kept)
	for _, b := range expired {
		out.Backups = append(out.Backups, b.ID)
		if !p.Plan {
			if err := a.store.Delete(ctx, a.objectKey(b.manifestName())); err != nil {
				return out, err
			}
		}
	}
	now := time.Now()
	used := map[string]bool{}
	for _, b := range kept {
		for _, f := range b.Files {
			used[f.Object] = true
		}
	}
	drop := func(n *int, i ObjectInfo) error {
		*n++
		out.Bytes += i.Size
		if p.Plan {
			return nil
		}
		return a.store.Delete(ctx, i.Key)
	}
	gone := map[string]bool{}
	err = a.list(ctx, "objects", func(name string, i ObjectInfo) error {
		object := name[len("objects/00/"):]
		if used[object] || now.Sub(i.Modified) < p.Grace {
			return nil
		}
		gone[object] = !p.Plan
		return drop(&out.Objects, i)
	})
	if err == nil {
		err = a.checkConcurrentBackups(ctx, gone)
	}
	if !p.Plan {
		if err := a.store.RemovePartialUploads(ctx, a.objectKey("")+"/", now.Add(-p.Grace)); err != nil {
			out.Left = err.Error() // not fatal: it needs an extra permission and only frees space
		}
	}
	if err != nil || out.Kept == 0 {
		return out, err
	}
	return out, a.list(ctx, "log", func(name string, i ObjectInfo) error {
		c, err := parseChunk(name, i.Size)
		if err != nil || !c.precedes(kept) {
			return err
		}
		return drop(&out.Chunks, i)
	})
}

// checkConcurrentBackups returns an error if a backup that finished during the expiry references a
// removed object. A backup that finishes later checks that itself.
func (a *Archive) checkConcurrentBackups(ctx context.Context, gone map[string]bool) error {
	all, err := a.Backups(ctx)
	for _, b := range all {
		for _, f := range b.Files {
			if !gone[f.Object] {
				continue
			}
			if _, err := a.store.Stat(ctx, a.objectKey(objectName(f.Object))); err != nil {
				return fmt.Errorf("backup %s ran during the expiry and now lacks an object, so run replctl backup create again: %w", b.ID, err)
			}
		}
	}
	return err
}

// partitionByRetention divides the backups, which are ordered by position, into those that p keeps
// and those that expire. Backups of discarded records do not count towards p.Keep. Before any
// backup expires, the one that a restore would use is read back (R23).
func (a *Archive) partitionByRetention(ctx context.Context, p RetentionPolicy, all []Backup, chunks []Chunk) (kept, expired []Backup, err error) {
	if _, err := a.HistoryID(ctx, all...); err != nil {
		return nil, nil, err
	}
	var current []Backup // kept and of the current history, newest first
	for i, b := range slices.Backward(all) {
		old := (p.Age == 0 || time.Since(b.Created) > p.Age) &&
			(p.Since.IsZero() || b.Created.Before(p.Since))
		// A later backup at a lower position may be the only one of a rebuilt cluster.
		if old && len(current) >= p.Keep && !b.Created.After(current[0].Created) {
			expired = append(expired, b)
			continue
		}
		kept = append(kept, b)
		discarded, err := a.hasDiscardedRecords(ctx, b, all[i+1:], chunks)
		if err != nil {
			return nil, nil, err
		}
		if !discarded {
			current = append(current, b)
		}
	}
	if len(all) > 0 && len(current) == 0 {
		return nil, nil, errors.New("every backup holds records that a promotion discarded: run replctl backup create")
	}
	if len(expired) > 0 {
		if err := a.verifyRestorable(ctx, current[0], chunks); err != nil {
			return nil, nil, fmt.Errorf("the newest backup, %s, cannot be restored (see replctl backup check): %w", current[0].ID, err)
		}
	}
	slices.Reverse(expired)
	return kept, expired, nil
}

// hasDiscardedRecords reports whether the log or a later backup shows that a promotion discarded
// records of b.
func (a *Archive) hasDiscardedRecords(ctx context.Context, b Backup, later []Backup, chunks []Chunk) (bool, error) {
	for _, l := range later {
		if l.Position.Epoch > b.Position.Epoch && l.Position.LSN <= b.Position.LSN {
			return true, nil
		}
	}
	_, err := a.VerifiedReplayPath(ctx, chunks, b.Position, 0, 0)
	if errors.Is(err, ErrGap) {
		return errors.Is(err, ErrHistory), nil
	}
	return false, err
}

// verifyRestorable verifies every byte that a restore from b to the end of the log reads.
func (a *Archive) verifyRestorable(ctx context.Context, b Backup, chunks []Chunk) error {
	path, err := a.VerifiedReplayPath(ctx, chunks, b.Position, 0, 0)
	if err != nil {
		return err
	}
	for _, f := range b.Files {
		if err := a.checkObject(ctx, f, io.Discard); err != nil {
			return err
		}
	}
	return a.WalkFrames(ctx, path, b.Position, func(*wal.Frame) error { return nil })
}

// precedes reports whether c ends at or before every backup. The LSN alone does not tell: after a
// promotion that discarded records, a later epoch uses their LSNs again.
func (c Chunk) precedes(backups []Backup) bool {
	return !slices.ContainsFunc(backups, func(b Backup) bool {
		return c.End.LSN > b.Position.LSN || c.End.Epoch > b.Position.Epoch
	})
}
