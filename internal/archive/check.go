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
	var r CheckReport
	var mu sync.Mutex
	problem := func(err error) {
		mu.Lock()
		defer mu.Unlock()
		if len(r.Problems) < maxProblems {
			r.Problems = append(r.Problems, err.Error())
		}
	}
	all, err := a.Backups(ctx)
	if err != nil {
		problem(err)
	}
	if _, err := a.HistoryID(ctx, all...); err != nil {
		problem(err)
	}
	objects := map[string]File{}
	for _, b := range all {
		for _, f := range b.Files {
			objects[f.Object] = f
			r.Bytes += f.Size
		}
	}
	chunks, err := a.Chunks(ctx)
	if err != nil {
		problem(err)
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
	check := func(size int64, fn func() error) {
		g.Go(func() error {
			if err := fn(); err != nil {
				if gctx.Err() != nil {
					return gctx.Err()
				}
				problem(err)
			}
			report(size)
			return nil
		})
	}
	for _, f := range objects {
		check(f.Size, func() error {
			i, err := a.store.Stat(gctx, a.objectKey(objectName(f.Object)))
			if want := a.storedSize(f.Size); err == nil && i.Size != want {
				err = fmt.Errorf("%w: object %s has %d bytes, want %d", ErrDamaged, f.Object, i.Size, want)
			}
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
			return a.auditObject(gctx, f)
		})
	}
	for _, c := range chunks {
		if deep {
			check(c.Size, func() error { return a.auditChunk(gctx, c) })
		}
	}
	if err := g.Wait(); err != nil {
		return r, err
	}
	notes, err := a.Notes(ctx)
	if err != nil {
		problem(err)
	}
	// A restore would not use these.
	all = slices.DeleteFunc(all, func(b Backup) bool { return notes.mayExpireNow(b.ID) })
	a.checkRange(ctx, &r, all, chunks, problem)
	slices.Sort(r.Problems)
	if len(r.Problems) > 0 {
		return r, fmt.Errorf("%w: %s", ErrDamaged, r.Problems[0])
	}
	return r, nil
}

// auditChunk verifies a chunk, and notes damage as a gap so that a backup is taken.
func (a *Archive) auditChunk(ctx context.Context, c Chunk) error {
	err := a.ReadChunk(ctx, c, func(*wal.Frame) error { return nil })
	if errors.Is(err, ErrDamaged) {
		_ = a.NoteGap(ctx, c.End.LSN) // the report has the problem in any case
	}
	return err
}

// endOfCompleteLog returns the end of the log if that needs no backup, or else the empty position.
func endOfCompleteLog(chunks []Chunk) wal.Position {
	if path, err := ReplayPath(chunks, wal.Position{}, 0); err == nil && len(path) > 0 {
		return path[len(path)-1].End
	}
	return wal.Position{}
}

// checkRange sets the range of r that can be restored.
func (a *Archive) checkRange(ctx context.Context, r *CheckReport, all []Backup, chunks []Chunk, problem func(error)) {
	if len(all) == 0 {
		if r.To = endOfCompleteLog(chunks); r.To == (wal.Position{}) {
			problem(errors.New("there is no backup, so nothing can be restored: run replctl backup create"))
		}
		return
	}
	broken := false
	for _, b := range slices.Backward(all) {
		path, err := a.VerifiedReplayPath(ctx, chunks, b.Position, 0, 0)
		newest := r.To == wal.Position{}
		if errors.Is(err, ErrHistory) {
			continue // not damage, provided that another backup leads to the end
		}
		if newest {
			r.From, r.To = b.Position, b.Position
		}
		switch {
		case err != nil && newest:
			if after, _ := traceReplayPath(chunks, b.Position, 0); errors.Is(err, ErrGap) && len(after) > 0 {
				_ = a.NoteGap(ctx, after[0].First-1) // the report has the problem in any case
			}
			problem(fmt.Errorf("the archived log does not continue from the newest backup, %s at %s: %w", b.ID, b.Position, err))
		case err != nil:
			problem(fmt.Errorf("backup %s at %s: %w", b.ID, b.Position, err))
		case len(path) > 0 && path[len(path)-1].End.Ahead(r.To):
			r.To = path[len(path)-1].End
		}
		if broken = broken || err != nil; !broken {
			r.From = b.Position
		}
	}
	if r.To == (wal.Position{}) {
		r.To = endOfCompleteLog(chunks)
	}
	if r.To == (wal.Position{}) {
		problem(fmt.Errorf("%w: every backup holds records that a promotion discarded: run replctl backup create", ErrHistory))
	}
}
