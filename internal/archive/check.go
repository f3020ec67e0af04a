package archive

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"repld/wal"
)

// CheckReport is the result of Check.
type CheckReport struct {
	Backups int   `json:"backups"`
	Objects int   `json:"objects"` // objects referenced by backups
	Bytes   int64 `json:"bytes"`
	Chunks  int   `json:"chunks"`
	// From is the position of the oldest backup after the last gap. Any point from From to To can
	// be restored.
	From wal.Position `json:"from"`
	To   wal.Position `json:"to"` // latest recovery point
	// Earlier lists, newest first, other ranges from which the readable log does not reach From.
	Earlier []Range `json:"earlier,omitempty"`
	// Cold counts the objects in cold storage. The ranges do not depend on them.
	Cold int `json:"cold,omitempty"`
	// Expires is when a lifecycle rule will first delete an object that a backup needs.
	Expires  time.Time `json:"expires,omitzero"`
	Problems []string  `json:"problems,omitempty"`
}

// maxProblems limits the length of Report.Problems.
const maxProblems = 50

// Check verifies that all objects exist that are needed by the backups and by a restore to any
// point between From and To. If deep is set, it also reads every byte. It records the damage
// that it finds in the notes, and returns ErrDamaged if the report has Problems.
func (a *Archive) Check(ctx context.Context, deep bool, progress func(Progress)) (CheckReport, error) {
	if err := a.refuseDeleted(ctx); err != nil {
		return CheckReport{}, err
	}
	for attempt := 1; ; attempt++ {
		r, err := a.check(ctx, deep, progress)
		if err != errAllExpired || attempt == maxCheckAttempts {
			return r, err
		}
	}
}

const maxCheckAttempts = 3

// errAllExpired means that newer backups have replaced all that a check began with.
var errAllExpired = errors.New("all backups have expired during the check")

func (a *Archive) check(ctx context.Context, deep bool, progress func(Progress)) (CheckReport, error) {
	var r CheckReport
	var mu sync.Mutex
	problem := func(err error) {
		mu.Lock()
		defer mu.Unlock()
		if len(r.Problems) < maxProblems {
			r.Problems = append(r.Problems, err.Error())
		}
	}
	all, unread, err := a.readManifests(ctx)
	if err != nil {
		problem(err)
	}
	if _, err := a.HistoryID(ctx, all...); err != nil {
		problem(err)
	}
	chunks, err := a.Chunks(ctx)
	if err != nil {
		problem(err)
	}
	owner := a // of the backups
	if len(all) == 0 && len(chunks) > 0 {
		base, err := a.inheritedBase(ctx, 0)
		if err != nil {
			problem(err)
		}
		chunks = append(base.chunks, chunks...)
		if all = slices.DeleteFunc(base.backups, Backup.IsEmpty); len(all) > 0 {
			owner = a.generation(all[0].generation)
		}
	}
	objects := map[string]File{}
	for _, b := range all {
		for _, f := range b.Files {
			objects[f.Object] = f
			r.Bytes += f.Size
		}
	}
	r.Backups, r.Objects, r.Chunks = len(all), len(objects), len(chunks)
	total := int64(0)
	for _, f := range objects {
		total += f.Size
	}
	for _, c := range chunks {
		total += c.Size
	}
	if _, err := a.store.Stat(ctx, a.objectKey(metadataName)); err != nil {
		problem(fmt.Errorf("about.json is unavailable (the next log upload or backup recreates it): %w", err))
	}
	var sent atomic.Int64
	report := newProgressReporter(len(objects)+len(chunks), total, &sent, progress)
	g, gctx := errgroup.WithContext(ctx)
	g.SetLimit(maxParallelTransfers)
	unreadable := map[string]error{}
	fail := func(name string, err error) {
		cold := errors.Is(err, ErrCold)
		if !cold && !errors.Is(err, ErrNotFound) { // it may have expired
			problem(err)
		}
		mu.Lock()
		defer mu.Unlock()
		unreadable[name] = err
		if cold {
			r.Cold++
		}
	}
	for _, m := range unread {
		fail(m.name, m.err)
	}
	check := func(name string, size int64, fn func() error) {
		g.Go(func() error {
			if err := fn(); err != nil {
				if gctx.Err() != nil {
					return gctx.Err()
				}
				fail(name, err)
			}
			report(size)
			return nil
		})
	}
	for _, f := range objects {
		check(f.Object, f.Size, func() error {
			i, err := owner.statObject(gctx, f)
			if err == nil && !i.Expires.IsZero() {
				mu.Lock()
				if r.Expires.IsZero() || i.Expires.Before(r.Expires) {
					r.Expires = i.Expires
				}
				mu.Unlock()
			}
			if err != nil || !deep {
				return err
			}
			return owner.auditObject(gctx, f)
		})
	}
	for _, c := range chunks {
		if deep {
			check(c.name(), c.Size, func() error { return a.auditChunk(gctx, c) })
		} else if c.cold {
			check(c.name(), c.Size, func() error {
				_, err := a.generation(c.generation).statReadable(gctx, c.name())
				return err
			})
		}
	}
	if err := g.Wait(); err != nil {
		return r, err
	}
	notes, err := a.Notes(ctx)
	if err != nil {
		problem(err)
	}
	left, missing := a.withoutExpired(ctx, contents{all, chunks}, unreadable)
	if len(all) > 0 && len(left.backups) == 0 {
		return r, errAllExpired
	}
	for _, err := range missing {
		problem(err)
	}
	all, chunks = left.backups, left.chunks
	if n := len(all); n > 0 && all[n-1].IsRejected() {
		problem(fmt.Errorf("%w; run replctl backup create --digest for another node", all[n-1].rejection()))
	}
	// A restore would not use these.
	all = slices.DeleteFunc(all, func(b Backup) bool { return notes.mayExpireNow(b.ID) || b.IsRejected() })
	ranges := rangeCheck{Archive: a, chunks: chunks, notes: notes, unreadable: unreadable, problem: problem}
	ranges.run(ctx, &r, all)
	for _, m := range unread {
		if errors.Is(m.err, ErrCold) && m.lsn > r.To.LSN {
			problem(fmt.Errorf("%w; %s", m.err, takeBackup))
		}
	}
	slices.Sort(r.Problems)
	if len(r.Problems) > 0 {
		return r, fmt.Errorf("%w: %s", ErrDamaged, r.Problems[0])
	}
	return r, nil
}

// withoutExpired removes from c what has expired since it was listed. Of the objects that were not
// found, it returns the errors of those that a backup still needs. Expiry deletes manifests first.
func (a *Archive) withoutExpired(
	ctx context.Context, c contents, unreadable map[string]error,
) (_ contents, missing []error) {
	manifests, _, err := a.listManifests(ctx)
	if err != nil {
		return c, []error{err}
	}
	c.backups = slices.DeleteFunc(c.backups, func(b Backup) bool {
		return b.generation == 0 && !slices.Contains(manifests, b.manifestName())
	})
	needed := map[string]bool{}
	for _, b := range c.backups {
		for _, f := range b.Files {
			needed[f.Object] = true
		}
	}
	if len(c.backups) > 0 {
		// Old manual backups keep no log.
		first := max(0, slices.IndexFunc(c.backups, func(b Backup) bool { return !b.IsManual() }))
		c.chunks = slices.DeleteFunc(c.chunks, func(chunk Chunk) bool {
			return chunk.precedes(c.backups[first:]) && errors.Is(unreadable[chunk.name()], ErrNotFound)
		})
	}
	for _, chunk := range c.chunks {
		needed[chunk.name()] = true
	}
	for name, err := range unreadable {
		if needed[name] && errors.Is(err, ErrNotFound) {
			missing = append(missing, err)
		}
	}
	return c, missing
}

// auditChunk verifies a chunk, and notes damage as a gap so that a backup is taken.
func (a *Archive) auditChunk(ctx context.Context, c Chunk) error {
	err := a.ReadChunk(ctx, c, func(*wal.Frame) error { return nil })
	if errors.Is(err, ErrDamaged) {
		_ = a.NoteGap(ctx, c.End.LSN) // the report has the problem in any case
	}
	return err
}

// statReadable is like [Store.Stat], but returns [ErrCold] if a read would.
func (a *Archive) statReadable(ctx context.Context, name string) (ObjectInfo, error) {
	i, err := a.store.Stat(ctx, a.objectKey(name))
	if err == nil && i.Cold && !i.Retrieved {
		err = fmt.Errorf("%s: %w", name, ErrCold)
	}
	return i, err
}
