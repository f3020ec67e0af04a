package archive

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"path"
	"slices"
	"sync/atomic"
	"time"

	"repld/internal/base/maxprocs"
	"repld/wal"
)

// ErrRetained means that a store has refused to delete expired data.
var ErrRetained = errors.New("the store refuses to delete expired data")

// RetentionPolicy is the retention policy of Expire.
type RetentionPolicy struct {
	Keep int           // number of newest backups of the current history to keep, at least 1
	Age  time.Duration // also keep backups younger than this; 0 disables
	// Since, if set, also keeps the backups created at or after that time.
	Since time.Time
	// KeepManual keeps the backups that a person has taken, but not the log after them.
	KeepManual bool
	// FromStart keeps a log that has its first record or begins at a fork, from which the points
	// before the oldest backup can be restored.
	FromStart bool
	// Salvage is how long after a restore or rollback all log is kept, because a salvage reads it.
	Salvage time.Duration
	// Grace is how long unreferenced objects are kept, because a running backup may need them. The
	// default is 24 h.
	Grace time.Duration
	// GraceAfter, if set, limits that to the objects from after this time of the store's clock.
	GraceAfter time.Time
	Plan       bool // dry run
	// Progress, if set, is told how far a backup, and then the log after it, has been read back.
	Progress func(Progress)
}

// DefaultSalvage is the [RetentionPolicy.Salvage] of an operator's expiry.
const DefaultSalvage = 7 * 24 * time.Hour

// isOld reports whether p keeps b only if it is among the newest.
func (p RetentionPolicy) isOld(b Backup) bool {
	return (p.Age == 0 || time.Since(b.Created) > p.Age) && (p.Since.IsZero() || b.Created.Before(p.Since))
}

// ExpireResult describes what Expire removed, or would remove in a dry run.
type ExpireResult struct {
	Backups []string `json:"backups"`
	Kept    int      `json:"kept"`
	Objects int      `json:"objects"`
	Chunks  int      `json:"chunks"`
	Bytes   int64    `json:"bytes"`
	Left    string   `json:"left,omitempty"` // why incomplete uploads could not be cleaned up
	// Damaged names the manifests that cannot be read, whether or not they were removed.
	Damaged []string `json:"damaged,omitempty"`
	// Unproven has the ids of the kept backups that do not count; see [Backup.IsProven].
	Unproven []string `json:"unproven,omitempty"`
	// SalvageUntil is set if the log was kept because of [RetentionPolicy.Salvage].
	SalvageUntil time.Time `json:"salvage_until,omitzero"`
}

// Expire removes old backups, then the objects that no remaining backup needs, and the log before
// the oldest one. It keeps the backups that are protected or being read. A damaged manifest counts
// as a backup that cannot be restored, and is removed once it is older than all others.
//
// It changes only this generation, and keeps what later ones need of it.
//
// A backup that the store refuses to delete stays complete. Expire removes the rest, and then
// returns [ErrRetained].
func (a *Archive) Expire(ctx context.Context, p RetentionPolicy) (ExpireResult, error) {
	if p.Keep < 1 {
		return ExpireResult{}, errors.New("expire: at least one backup must be kept")
	}
	defer maxprocs.BeginLong()() // it reads a whole backup, and lists every object
	p.Grace = cmp.Or(p.Grace, 24*time.Hour)
	e := &expiry{Archive: a, policy: p}
	if err := e.plan(ctx); err != nil {
		return e.out, fmt.Errorf("expire: nothing was removed: %w", err)
	}
	for _, step := range []func(context.Context) error{e.removeManifests, e.removeObjects, e.removeLog, e.removeRowChecks} {
		if err := step(ctx); err != nil {
			return e.out, err
		}
	}
	if e.refused != nil {
		return e.out, fmt.Errorf("%w: %w", ErrRetained, e.refused)
	}
	return e.out, nil
}

// expiry is one run of [Archive.Expire].
type expiry struct {
	*Archive
	policy        RetentionPolicy
	notes         Notes
	inherited     []string // ids of the backups with which later generations begin
	kept, expired []Backup
	manual        []Backup // would have expired; see [RetentionPolicy.KeepManual]
	damaged       []unreadableManifest
	// The intact backups satisfy the policy, so a damaged one before them may go.
	enough  bool
	keepLog bool  // a restore may begin before the kept backups, with a damaged one or with none
	refused error // the first refusal to delete data that is beyond the policy
	out     ExpireResult
}

func (e *expiry) plan(ctx context.Context) error {
	all, damaged, err := e.readManifests(ctx)
	if err != nil {
		return err
	}
	if e.damaged = damaged; len(damaged) > 0 && len(all) == 0 {
		return damaged[0].err
	}
	chunks, err := e.Chunks(ctx)
	if err != nil {
		return err
	}
	e.keepLog = e.policy.FromStart && hasFirstRecord(chunks)
	if err := e.planChain(ctx); err != nil {
		return err
	}
	if e.notes, err = e.Notes(ctx); err != nil {
		return err
	}
	if e.out.SalvageUntil, err = e.salvageEnd(ctx); err != nil {
		return err
	}
	e.keepLog = e.keepLog || !e.out.SalvageUntil.IsZero()
	for _, m := range damaged {
		if errors.Is(m.err, ErrCold) { // it is intact, and its objects are not known
			return fmt.Errorf("%w; retrieve or delete that manifest", m.err)
		}
		if e.notes.Protected[m.id] { // its objects are not known
			return fmt.Errorf("%w; it is protected: run replctl backup protect %s --remove", m.err, m.id)
		}
	}
	return e.partition(ctx, all, chunks)
}

// planChain finds what has to stay so that no chain of generations is broken (R26).
func (e *expiry) planChain(ctx context.Context) error {
	own, err := e.dependency(ctx)
	if err != nil {
		return err
	}
	e.keepLog = e.keepLog || (e.policy.FromStart && own.Parent != 0)
	newest, err := e.newestGeneration(ctx)
	for n := e.Generation() + 1; n <= newest && err == nil; n++ {
		var link Link
		link, err = e.generation(n).dependency(ctx)
		if err == nil && link.Parent == e.Generation() {
			err = e.keepFork(ctx, link.Fork)
		}
	}
	return err
}

// keepFork keeps the newest intact backup that leads to a fork, or else the whole log.
func (e *expiry) keepFork(ctx context.Context, fork wal.Position) error {
	part, err := e.contentsUpTo(ctx, fork)
	if err != nil {
		return err
	}
	for _, b := range slices.Backward(part.backups) {
		e.inherited = append(e.inherited, b.ID)
		if !b.IsProven() {
			continue
		}
		if err := e.verifyRestorable(ctx, b, part.chunks, e.policy.Progress); !IsLasting(err) {
			return err
		}
	}
	e.keepLog = true // the child begins before all backups
	return nil
}

// remove deletes an object, unless this is a dry run.
func (e *expiry) remove(ctx context.Context, name string) error {
	if e.policy.Plan {
		return nil
	}
	return e.store.Delete(ctx, e.objectKey(name))
}

// removeIfAllowed deletes an object that does no harm if it stays.
func (e *expiry) removeIfAllowed(ctx context.Context, name string) error {
	if err := e.remove(ctx, name); !IsRefused(err) {
		return err
	}
	return nil
}

// removeData deletes an object, unless the store refuses. That is expected of one that was written
// within the policy's period, for which a bucket may be locked.
func (e *expiry) removeData(ctx context.Context, name string, written time.Time) (bool, error) {
	err := e.remove(ctx, name)
	if !IsRefused(err) {
		return err == nil, err
	}
	if e.refused == nil && (e.policy.Age == 0 || time.Since(written) > e.policy.Age) {
		e.refused = err
	}
	return false, nil
}

// keepsNotes reports whether the store refuses to delete a new note.
func (e *expiry) keepsNotes(ctx context.Context) bool {
	probe := leasedNote("expiring", EmptyBackupID) // readers of the empty state ignore it
	_ = e.putEmpty(ctx, probe)                     // a write that fails may still take effect
	err := e.remove(ctx, probe)
	if ctx.Err() != nil {
		e.dropLeases(ctx, probe)
	}
	return IsRefused(err)
}

// removeBackups removes the expired backups. It announces that in notes, and then lists those of
// the readers, who do the reverse. At least one side therefore sees the other and gives way.
//
// An announcement that cannot be deleted would keep readers from a backup that stays. In such a
// store, expiry looks for readers again afterwards, and puts their manifests back.
func (e *expiry) removeBackups(ctx context.Context) (err error) {
	deletes := len(e.expired) > 0 && !e.policy.Plan
	unannounced := deletes && e.keepsNotes(ctx)
	var announced []string
	defer func() { e.dropLeases(ctx, announced...) }()
	for _, b := range e.expired {
		if deletes && !unannounced {
			name := leasedNote("expiring", b.ID)
			announced = append(announced, name) // an interrupted write may still take effect
			// A full store may refuse the note. Expiry goes on, because that makes room.
			_ = e.putEmpty(ctx, name)
		}
	}
	if e.notes, err = e.Notes(ctx); err != nil {
		return err
	}
	for _, b := range e.expired {
		removed := false
		if !e.notes.keeps(b.ID) {
			removed, err = e.removeData(ctx, b.manifestName(), b.Created)
		}
		if removed && unannounced {
			removed, err = e.confirmRemoval(ctx, b)
		}
		switch {
		case err != nil:
			return err
		case removed:
			e.out.Backups = append(e.out.Backups, b.ID)
		default:
			e.kept = append(e.kept, b)
		}
	}
	return nil
}

// confirmRemoval puts a manifest back unless its backup is known to be unused.
func (e *expiry) confirmRemoval(ctx context.Context, b Backup) (removed bool, err error) {
	notes, err := e.Notes(ctx)
	if err == nil && !notes.keeps(b.ID) {
		return true, nil
	}
	return false, errors.Join(err, e.putManifest(ctx, b))
}

// removeManifests removes the expired backups, and the damaged manifests and notes before the rest.
func (e *expiry) removeManifests(ctx context.Context) (err error) {
	if err := e.removeBackups(ctx); err != nil {
		return err
	}
	e.out.Kept = len(e.kept) + len(e.manual)
	obsolete := e.notes.abandoned
	for _, m := range e.damaged {
		e.out.Damaged = append(e.out.Damaged, m.name)
		if e.isBeforeKept(m.lsn) && e.enough {
			obsolete = append(obsolete, m.name)
		} else if e.isBeforeKept(m.lsn) {
			e.keepLog = true
		}
	}
	for _, lsn := range e.notes.Gaps {
		if e.isBeforeKept(lsn) {
			obsolete = append(obsolete, gapNote(lsn))
		}
	}
	for _, name := range obsolete {
		err = errors.Join(err, e.removeIfAllowed(ctx, name))
	}
	return err
}

// isBeforeKept reports whether backups are kept, and lsn is at or before all of them.
func (e *expiry) isBeforeKept(lsn wal.LSN) bool {
	return len(e.kept) > 0 && !slices.ContainsFunc(e.kept, func(b Backup) bool { return b.Position.LSN < lsn })
}

func (e *expiry) removeObjects(ctx context.Context) error {
	graceAfter := time.Now().Add(-e.policy.Grace)
	if e.policy.GraceAfter.After(graceAfter) {
		graceAfter = e.policy.GraceAfter
	}
	used, gone := map[string]bool{}, map[string]bool{}
	for _, b := range slices.Concat(e.kept, e.manual) {
		for _, f := range b.Files {
			used[f.Object] = true
		}
	}
	removeUnused := func(name string, i ObjectInfo) error {
		object := contentOf(path.Base(name))
		if used[object] || i.Modified.After(graceAfter) {
			return nil
		}
		gone[object] = !e.policy.Plan
		return e.removeObject(ctx, i)
	}
	err := e.list(ctx, "objects", removeUnused)
	if err == nil {
		err = e.list(ctx, copiesFolder, removeUnused)
	}
	if err == nil {
		err = e.removeReplacedCopies(ctx)
	}
	if err == nil {
		err = e.checkConcurrentBackups(ctx, gone)
	}
	if !e.policy.Plan {
		if err := e.store.RemovePartialUploads(ctx, e.objectKey("")+"/", graceAfter); err != nil {
			e.out.Left = err.Error() // not fatal: it needs an extra permission and only frees space
		}
	}
	return err
}

// removeObject removes an object or a copy, and the note that it is damaged.
func (e *expiry) removeObject(ctx context.Context, i ObjectInfo) error {
	id := path.Base(i.Key)
	if removed, err := e.removeData(ctx, objectName(id), i.Modified); !removed {
		return err
	}
	e.out.Objects++
	e.out.Bytes += i.Size
	if !e.notes.Damaged[id] {
		return nil
	}
	return e.removeIfAllowed(ctx, damagedNote(id))
}

// removeReplacedCopies removes each copy of a kept object whose successor is intact, and older than
// the grace period. The object itself stays, because earlier releases read only that.
func (e *expiry) removeReplacedCopies(ctx context.Context) error {
	files := map[string]File{}
	for _, b := range slices.Concat(e.kept, e.manual) {
		for _, f := range b.Files {
			files[f.Object] = f
		}
	}
	var last ObjectInfo
	return e.list(ctx, copiesFolder, func(name string, i ObjectInfo) error {
		previous := last
		last = i
		id := path.Base(name)
		f, kept := files[contentOf(id)]
		replaces := kept && f.Object == contentOf(path.Base(previous.Key))
		if !replaces || time.Since(i.Modified) < e.policy.Grace {
			return nil
		}
		if err := e.checkObject(ctx, f, id, io.Discard); isUnusable(err) {
			return nil
		} else if err != nil {
			return err
		}
		return e.removeObject(ctx, previous)
	})
}

func (e *expiry) removeLog(ctx context.Context) error {
	if len(e.kept) == 0 || e.keepLog || e.notes.keeps(EmptyBackupID) {
		return nil
	}
	return e.list(ctx, "log", func(name string, i ObjectInfo) error {
		c, err := parseChunk(name, i.Size)
		if err != nil || !c.precedes(e.kept) {
			return err
		}
		removed, err := e.removeData(ctx, name, i.Modified)
		if removed {
			e.out.Chunks++
			e.out.Bytes += i.Size
		}
		return err
	})
}

// checkConcurrentBackups returns an error if a backup that finished during the expiry references a
// removed object. A backup that finishes later checks that itself.
func (a *Archive) checkConcurrentBackups(ctx context.Context, gone map[string]bool) error {
	all, _, err := a.readManifests(ctx)
	for _, b := range all {
		for _, f := range b.Files {
			if !gone[f.Object] {
				continue
			}
			if _, err := a.statObject(ctx, f); err != nil {
				return fmt.Errorf("backup %s ran during the expiry and now lacks an object, so run replctl backup create again: %w", b.ID, err)
			}
		}
	}
	return err
}

// partition divides the backups, which are ordered by position, into those that the policy keeps
// and those that expire. Backups that are unproven or hold discarded records do not count towards
// its Keep. Before anything expires, the one that a restore would use is read back (R23).
func (e *expiry) partition(ctx context.Context, all []Backup, chunks []Chunk) error {
	p := e.policy
	if _, err := e.HistoryID(ctx, all...); err != nil {
		return err
	}
	var current []Backup // kept and of the current history, newest first
	for i, b := range slices.Backward(all) {
		needed := e.notes.keeps(b.ID) || slices.Contains(e.inherited, b.ID)
		// A later backup at a lower position may be the only one of a rebuilt cluster.
		if p.isOld(b) && len(current) >= p.Keep && !b.Created.After(current[0].Created) && !needed {
			if p.KeepManual && b.IsManual() {
				e.manual = append(e.manual, b)
			} else {
				e.expired = append(e.expired, b)
			}
			continue
		}
		e.kept = append(e.kept, b)
		discarded, err := e.hasDiscardedRecords(ctx, b, all[i+1:], chunks)
		if err != nil {
			return err
		}
		switch {
		case discarded:
		case b.IsProven():
			current = append(current, b)
		default:
			e.out.Unproven = append(e.out.Unproven, b.ID)
		}
	}
	if len(e.kept) > 0 && len(current) < p.Keep && !e.kept[len(e.kept)-1].IsProven() {
		e.keepLog = true // the oldest backup cannot take the place of the log before it
	}
	if len(current) == 0 && len(e.out.Unproven) > 0 {
		return nil
	}
	if len(all) > 0 && len(current) == 0 {
		return errors.New("every backup holds records that a promotion discarded: run replctl backup create")
	}
	if len(e.expired)+len(e.manual)+len(e.damaged) > 0 {
		err := e.verifyRestorable(ctx, current[0], chunks, p.Progress)
		if newest := all[len(all)-1]; IsLasting(err) && newest.Unchecked {
			// That backup may have replaced what is damaged or missing, but does not count yet.
			e.kept, e.expired, e.manual = all, nil, nil
			e.keepLog = true
			current[0] = newest
			err = e.verifyRestorable(ctx, newest, chunks, p.Progress)
		}
		if err != nil {
			return fmt.Errorf("the newest backup, %s, cannot be restored (see replctl backup check): %w", current[0].ID, err)
		}
	}
	e.enough = len(current) >= p.Keep && (p.Age == 0 || time.Since(current[len(current)-1].Created) > p.Age)
	slices.Reverse(e.expired)
	return nil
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
func (a *Archive) verifyRestorable(ctx context.Context, b Backup, chunks []Chunk, progress func(Progress)) error {
	path, err := a.VerifiedReplayPath(ctx, chunks, b.Position, 0, 0)
	if err != nil {
		return err
	}
	owner := a.generation(b.generation)
	err = forEachFile(ctx, b.Files, progress, func(ctx context.Context, f *File) (int64, error) {
		return f.Size, owner.auditObject(ctx, *f)
	})
	if err != nil {
		return err
	}
	report := newProgressReporter(len(path), pathBytes(path), new(atomic.Int64), progress)
	left := path
	return a.Frames(ctx, path)(b.Position, func(f *wal.Frame) error {
		for ; len(left) > 0 && f.Last() >= left[0].To; left = left[1:] {
			report(left[0].Size)
		}
		return nil
	})
}

// precedes reports whether no backup continues with c. The LSN alone does not tell: after a
// promotion that discarded records, a later epoch uses their LSNs again.
func (c Chunk) precedes(backups []Backup) bool {
	return !slices.ContainsFunc(backups, func(b Backup) bool { return c.End.Ahead(b.Position) })
}
