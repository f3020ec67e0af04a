package archive

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"strings"
	"time"

	"repld/wal"
)

// Fork returns the last position that two logs share, or false if they have no generation in
// common.
func (l Log) Fork(ctx context.Context, other Log) (fork wal.Position, found bool, _ error) {
	for depth, own := range l.parts {
		i := slices.IndexFunc(other.parts, func(p logPart) bool { return p.generation == own.generation })
		if i < 0 {
			continue
		}
		// A generation can fork at a backup that is ahead of its parent's log, so the end of a log
		// is no limit.
		fork = own.end
		if depth == 0 || (i > 0 && fork.Ahead(other.parts[i].end)) {
			fork = other.parts[i].end
		}
		fork, err := l.skipShared(ctx, other, fork)
		return fork, true, err
	}
	return fork, false, nil
}

// skipShared passes the frames after from that both logs have. A generation repeats those that its
// restore has taken from a node before they were archived.
func (l Log) skipShared(ctx context.Context, other Log, from wal.Position) (wal.Position, error) {
	var otherErr error
	start := from
	next, stop := iter.Pull(func(yield func(wal.Position) bool) {
		otherErr = other.Walk(ctx, start, func(f *wal.Frame) error {
			if !yield(f.End()) {
				return ErrStop
			}
			return nil
		})
	})
	err := l.Walk(ctx, start, func(f *wal.Frame) error {
		if end, _ := next(); end != f.End() {
			return ErrStop
		}
		from = f.End()
		return nil
	})
	stop()
	if err = errors.Join(err, otherErr); IsLasting(err) {
		err = nil // a reader of those frames reports it
	}
	return from, err
}

// LogOf lists the log of a node's history, which need not have begun or linked its generation yet.
// start is the start of the node's log.
func (a *Archive) LogOf(ctx context.Context, history string, start wal.Position) (Log, error) {
	return logListing{}.ofNode(ctx, a, history, start)
}

func (all logListing) ofNode(
	ctx context.Context, a *Archive, history string, start wal.Position,
) (Log, error) {
	owners, err := a.Owners(ctx)
	if err != nil {
		return Log{}, err
	}
	if history != "" && len(owners) > 0 && !slices.Contains(owners, history) {
		a = a.generation(a.Generation() + 1)
	}
	link, err := a.Link(ctx)
	if err == nil && link.Parent == 0 {
		link.Parent, err = a.findParent(ctx, start)
		if link.Parent != 0 {
			link.Fork = start
		}
	}
	if err != nil {
		return Log{}, err
	}
	l, err := all.linked(ctx, a, link)
	all[a.Generation()] = l
	return l, err
}

// Undone is the part of a replaced history that a restore has given up, and that the current
// history lacks.
type Undone struct {
	Generation int
	Log        Log          // of that generation's history
	From, To   wal.Position // the records follow From, and end at To
	// Fork is the last position in the current history. It is before From if a later restore has
	// gone back further.
	Fork wal.Position
	Time time.Time // of the restore
}

// Name returns the name under which salvage finds the records.
func (u Undone) Name() string { return wal.DivergedName(u.From, u.To) }

// Bytes returns the stored size of the chunks that have the records.
func (u Undone) Bytes() (n int64) {
	for _, c := range u.Log.chunks {
		if c.End.Ahead(u.From) {
			n += c.Size
		}
	}
	return n
}

// FindUndone returns the range that has or had a name. A later restore can move the start of a
// range, and a node that was given up can extend it.
func FindUndone(all []Undone, name string) (Undone, bool) {
	_, end, _ := strings.Cut(name, "-")
	isEnd := func(p wal.Position) bool { return end == fmt.Sprintf("%d-%v", p.LSN, p.Hash) }
	if i := slices.IndexFunc(all, func(u Undone) bool { return isEnd(u.To) }); i >= 0 {
		return all[i], true
	}
	for _, u := range all {
		for _, c := range u.Log.chunks {
			if c.generation == u.Generation && c.End.Ahead(u.From) && isEnd(c.End) {
				return u, true
			}
		}
	}
	return Undone{}, false
}

// Undone lists what restores have given up, oldest first, as seen from a node's history. Together,
// the ranges have every archived record of the related generations that this history lacks. The
// arguments are those of [Archive.LogOf].
func (a *Archive) Undone(ctx context.Context, history string, start wal.Position) ([]Undone, error) {
	if _, err := a.MatchHistoryID(ctx, history); err == nil && a.Generation() == 1 {
		return nil, nil
	}
	logs := logListing{}
	current, err := logs.ofNode(ctx, a, history, start)
	if err != nil {
		return nil, err
	}
	var all []Undone
	for n := 1; n < current.archive.Generation(); n++ {
		u, err := logs.undone(ctx, a.generation(n), current)
		if err != nil {
			return nil, fmt.Errorf("generation %d: %w", n, err)
		}
		if u.To.Ahead(u.From) {
			all = append(all, u)
		}
	}
	return all, nil
}

// undone returns the range of a replaced generation. It is empty if the histories are unrelated.
func (all logListing) undone(ctx context.Context, a *Archive, current Log) (u Undone, err error) {
	u.Generation = a.Generation()
	if u.Log, err = all.of(ctx, a); err != nil {
		return u, err
	}
	fork, related, err := u.Log.Fork(ctx, current)
	if err != nil || !related || len(u.Log.chunks) == 0 {
		return u, err
	}
	successor, err := all.of(ctx, a.generation(u.Generation+1))
	if err != nil {
		return u, err
	}
	if u.From, _, err = u.Log.Fork(ctx, successor); err != nil {
		return u, err
	}
	if fork.Ahead(u.From) {
		u.From = fork
	}
	u.Fork = fork
	u.To = u.Log.End()
	if u.Time, err = successor.archive.began(ctx); u.Time.IsZero() { // it has only just happened
		u.Time = time.Now().UTC()
	}
	return u, err
}

// AppendToReplaced adds the last frames of a replaced history to its generation. They lead from
// from to to, and begin at its archived end. It can be interrupted and repeated.
func (a *Archive) AppendToReplaced(ctx context.Context, from, to wal.Position, frames Frames) error {
	logs := logListing{}
	for n := 1; n <= a.Generation(); n++ {
		l, err := logs.of(ctx, a.generation(n))
		if err != nil {
			return err
		}
		end := l.End()
		if end == to {
			return nil
		}
		if from.Ahead(end) || end.Ahead(to) {
			continue
		}
		batches := wal.Batches{MaxBytes: ChunkBytes, MaxFrames: ChunkBytes / wal.HeaderSize}
		batches.Take = func(batch []*wal.Frame) error {
			_, err := l.archive.PutFrames(ctx, batch)
			return err
		}
		continues := end == from
		err = frames(from, func(f *wal.Frame) error {
			if continues {
				return batches.Add(f)
			}
			continues = f.End() == end
			return nil
		})
		if err != nil {
			return err
		}
		if continues {
			return batches.Flush()
		}
	}
	return fmt.Errorf("%w: no generation ends at %s", ErrHistory, from)
}

// DependentRanges names the undone ranges whose salvage reads this generation.
func (a *Archive) DependentRanges(ctx context.Context) (names []string, _ error) {
	number, err := a.newestGeneration(ctx)
	if err != nil {
		return nil, err
	}
	newest := a.generation(number)
	current, err := newest.Log(ctx)
	if err != nil {
		return nil, err
	}
	all, err := newest.Undone(ctx, "", wal.Position{})
	for _, u := range all {
		isRead := func(c Chunk) bool { return c.generation == a.Generation() && c.End.Ahead(u.Fork) }
		if slices.ContainsFunc(u.Log.chunks, isRead) || slices.ContainsFunc(current.chunks, isRead) {
			names = append(names, u.Name())
		}
	}
	return names, err
}

// salvageEnd returns until when the log stays for a salvage, or zero if it does not.
func (e *expiry) salvageEnd(ctx context.Context) (time.Time, error) {
	newest, err := e.newestGeneration(ctx)
	if err != nil || e.policy.Salvage == 0 {
		return time.Time{}, err
	}
	link, err := e.generation(newest).Link(ctx)
	undone := e.notes.branched
	if link.Parent != 0 && link.Began.After(undone) {
		undone = link.Began
	}
	if until := undone.Add(e.policy.Salvage); time.Now().Before(until) {
		return until, err
	}
	return time.Time{}, err
}
