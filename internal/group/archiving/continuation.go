package archiving

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sync/atomic"
	"time"

	"repld/internal/archive"
	"repld/internal/base/stall"
	"repld/internal/recovery"
	"repld/wal"
)

// PromotionPatience is how long an operator's promotion waits for an archive that makes no
// progress.
const PromotionPatience = 15 * time.Second

var (
	// ErrUnreadable wraps the errors of the archive in [Continuation.Frames].
	ErrUnreadable = errors.New("the archive cannot be read")

	errNoProgress = fmt.Errorf("no answer within %s", PromotionPatience)
)

// Continuation is the part of an archive that continues the hash chain of this node's log (R26).
type Continuation struct {
	From wal.Position // end of the log that it continues
	End  wal.Position // equals From if the archive adds nothing
	// Problem says why the archive may have records after End, or is nil.
	Problem error
	Backup  wal.Position // of the newest backup, which can be ahead of the archived log

	logEnd  wal.Position // of the archived log, which is ahead of End after a gap
	archive *archive.Archive
	path    []archive.ReplayStep
}

// Newest returns the newest position that is known to have been committed. If it is ahead of End,
// the archive shows writes that [Continuation.Frames] does not reach.
func (c *Continuation) Newest() wal.Position {
	return newestPosition([]wal.Position{c.End, c.logEnd, c.Backup})
}

// Continuation looks for frames after from in this node's archive. It changes nothing, and returns
// what it has found once the archive makes no progress for [PromotionPatience].
func (a *Archiver) Continuation(ctx context.Context, from wal.Position) Continuation {
	o := a.o.Archive
	if !o.Enabled() {
		return Continuation{From: from, End: from}
	}
	at := archive.Options{URL: o.URL, KeyFile: o.KeyFile, Cluster: a.o.Cluster, Group: a.o.Group, Store: o.Store}
	return findContinuation(ctx, at, a.o.HistoryID(), from)
}

// Continuation is like [Archiver.Continuation] for the archive of the source cluster.
func (s *Shipper) Continuation(ctx context.Context, from wal.Position) Continuation {
	o := s.from
	at := archive.Options{URL: o.URL, KeyFile: o.KeyFile, Cluster: o.Of, Group: s.o.Group, Store: o.Store}
	return findContinuation(ctx, at, "", from)
}

func findContinuation(ctx context.Context, at archive.Options, history string, from wal.Position) Continuation {
	var answers atomic.Int64
	ctx, stop := stall.Watch(ctx, PromotionPatience, errNoProgress, func(context.Context) int64 { return answers.Load() })
	defer stop()
	c, err := stall.Call(ctx, func() (Continuation, error) {
		c := Continuation{From: from, End: from}
		err := c.open(ctx, at, history, &answers)
		if err == nil {
			c.Problem = c.listLog(ctx)
		}
		return c, err
	})
	if err != nil {
		return Continuation{From: from, End: from, Problem: err}
	}
	backups, err := stall.Call(ctx, func() ([]archive.Backup, error) { return c.archive.NewestBackups(ctx) })
	c.Backup = newestPosition(archivedPositions(nil, backups))
	c.Problem = errors.Join(c.Problem, err)
	return c
}

// watchedStore counts the answers to reads.
type watchedStore struct {
	archive.Store
	answers *atomic.Int64
}

func (s watchedStore) Get(ctx context.Context, key string) (io.ReadCloser, error) {
	defer s.answers.Add(1)
	return s.Store.Get(ctx, key)
}

func (s watchedStore) List(ctx context.Context, prefix, after string, fn func(archive.ObjectInfo) error) error {
	defer s.answers.Add(1)
	return s.Store.List(ctx, prefix, after, func(i archive.ObjectInfo) error {
		s.answers.Add(1)
		return fn(i)
	})
}

// open opens the archive, unless it belongs to another history.
func (c *Continuation) open(ctx context.Context, at archive.Options, history string, answers *atomic.Int64) (err error) {
	if at.Store == nil {
		if at.Store, err = archive.OpenStore(at.URL); err != nil {
			return err
		}
	}
	at.Store = watchedStore{at.Store, answers}
	if c.archive, err = archive.Open(ctx, at); err != nil {
		return err
	}
	_, err = c.archive.MatchHistoryID(ctx, history)
	return err
}

func (c *Continuation) listLog(ctx context.Context) error {
	notes, err := c.archive.Notes(ctx)
	if err != nil {
		return err
	}
	var tail archive.Tail
	err = c.findPath(ctx, &tail, notes.Branches)
	if errors.Is(err, archive.ErrGap) && !errors.Is(err, archive.ErrHistory) && c.End == c.From {
		tail.Rewind() // the missing chunk may begin far back, if two nodes have archived
		err = c.findPath(ctx, &tail, notes.Branches)
	}
	return err
}

// findPath follows the log up to the first gap. Unlike a restore, it does so even if an epoch after
// the gap may have discarded those records, because this node's own are in the same doubt.
func (c *Continuation) findPath(ctx context.Context, tail *archive.Tail, branches []archive.Branch) error {
	chunks, err := tail.List(ctx, c.archive, c.From, branches)
	if err != nil {
		return err
	}
	c.logEnd = newestPosition(archivedPositions(chunks, nil))
	var beforeGap []archive.Chunk
	reached := c.From.LSN
	for _, chunk := range chunks {
		if chunk.First <= reached+1 {
			beforeGap, reached = append(beforeGap, chunk), max(reached, chunk.End.LSN)
		}
	}
	if c.path, err = c.archive.VerifiedReplayPath(ctx, beforeGap, c.From, reached, 0); err != nil {
		return err
	}
	if n := len(c.path); n > 0 {
		c.End = c.path[n-1].End
	}
	if c.logEnd.Ahead(c.End) {
		return fmt.Errorf("%w: it has records up to LSN %d, but not all before them", archive.ErrGap, c.logEnd.LSN)
	}
	return nil
}

// Frames returns the frames after From. An archive that fails or stalls gives [ErrUnreadable].
func (c *Continuation) Frames(ctx context.Context) archive.Frames {
	read := func(ctx context.Context, from wal.Position, fn func(*wal.Frame) error) error {
		return c.archive.Frames(ctx, c.path)(from, fn)
	}
	return recovery.WithStallLimit(ctx, PromotionPatience, ErrUnreadable, read)
}
