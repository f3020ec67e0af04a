package archive

import (
	"context"
	"fmt"
	"slices"
	"time"

	"repld/wal"
)

// PolicyBefore changes a policy so that it expires the backups from before the given one, their
// log, and the objects that only they need.
func (a *Archive) PolicyBefore(ctx context.Context, p RetentionPolicy, id string) (RetentionPolicy, error) {
	all, _, err := a.readManifests(ctx)
	if err != nil {
		return RetentionPolicy{}, err
	}
	i := slices.IndexFunc(all, func(b Backup) bool { return b.ID == id })
	if i < 0 {
		return RetentionPolicy{}, fmt.Errorf("backup %s: %w; see replctl backup list", id, ErrNotFound)
	}
	p.Keep = 1
	p.Since = all[i].Created
	// S3 gives the precise time only in a listing.
	err = a.list(ctx, "backups", func(name string, info ObjectInfo) error {
		if name == all[i].manifestName() {
			p.GraceAfter = info.Modified
		}
		return nil
	})
	return p, err
}

// Older describes what an archive has from before a backup, and what keeps that from expiring.
type Older struct {
	SalvageUntil time.Time // see [ExpireResult]
	Protected    []string  // ids of backups
	Manual       []string  // ids of the others that the schedule does not expire
	Generations  []int     // earlier ones that have data, the oldest first
	// Stuck says what else [Archive.PolicyBefore] would keep, or is "".
	Stuck string
}

// OlderThan reads a backup and the log after it back. It then describes the earlier backups, and
// the log up to target, which the backup must include. salvage is [RetentionPolicy.Salvage].
func (a *Archive) OlderThan(
	ctx context.Context, id string, target wal.LSN, salvage time.Duration, progress func(Progress),
) (o Older, _ error) {
	all, damaged, err := a.readManifests(ctx)
	if err != nil {
		return o, err
	}
	i := slices.IndexFunc(all, func(b Backup) bool { return b.ID == id })
	if i < 0 {
		return o, fmt.Errorf("backup %s: %w", id, ErrNotFound)
	}
	chunks, err := a.Chunks(ctx)
	if err == nil {
		err = a.verifyRestorable(ctx, all[i], chunks, progress)
	}
	if err != nil {
		return o, err
	}
	e := &expiry{Archive: a, policy: RetentionPolicy{Salvage: salvage}}
	if e.notes, err = a.Notes(ctx); err != nil {
		return o, err
	}
	if len(damaged) > 0 {
		o.Stuck = "the backup with the damaged manifest " + damaged[0].name
	}
	o.addBackups(all[:i], all[i], e.notes)
	o.addLog(chunks, all[i], target)
	if o.SalvageUntil, err = e.salvageEnd(ctx); err != nil {
		return o, err
	}
	for n := 1; n < a.Generation(); n++ {
		info, err := a.generation(n).describe(ctx)
		if err != nil {
			return o, err
		}
		if info.Bytes > 0 {
			o.Generations = append(o.Generations, n)
		}
	}
	return o, nil
}

func (o *Older) addBackups(earlier []Backup, b Backup, notes Notes) {
	for _, old := range earlier {
		if notes.Protected[old.ID] {
			o.Protected = append(o.Protected, old.ID)
		} else if old.IsManual() {
			o.Manual = append(o.Manual, old.ID)
		}
		if !old.Created.Before(b.Created) {
			o.Stuck = "backup " + old.ID + ", which has an older state but a later date"
		}
	}
}

func (o *Older) addLog(chunks []Chunk, b Backup, target wal.LSN) {
	for _, c := range chunks {
		if c.First <= target && !c.precedes([]Backup{b}) {
			o.Stuck = fmt.Sprintf("the log of LSN %d to %d, which the backup needs", c.First, c.End.LSN)
		}
	}
}
