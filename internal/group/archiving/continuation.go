package archiving

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"repld/internal/archive"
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

// findContinuation lists the archive on another goroutine, because a call to a file system that
// hangs cannot be canceled.
func findContinuation(ctx context.Context, at archive.Options, history string, from wal.Position) Continuation {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	progress, withPath, complete := make(chan struct{}, 1), make(chan Continuation), make(chan Continuation, 1)
	go func() {
		c := Continuation{From: from, End: from}
		if c.Problem = c.open(ctx, at, history, progress); c.Problem == nil {
			c.Problem = c.listLog(ctx)
			select {
			case withPath <- c:
				c.Problem = errors.Join(c.Problem, c.findBackup(ctx))
			case <-ctx.Done():
			}
		}
		complete <- c
	}()
	found := Continuation{From: from, End: from}
	for {
		select {
		case c := <-complete:
			return c
		case found = <-withPath:
		case <-progress:
		case <-time.After(PromotionPatience):
			found.Problem = errors.Join(found.Problem, errNoProgress)
			return found
		case <-ctx.Done():
			found.Problem = context.Cause(ctx)
			return found
		}
	}
}

// watchedStore signals each answer to a read.
type watchedStore struct {
	archive.Store
	progress chan<- struct{}
}

func (s watchedStore) signal() {
	select {
	case s.progress <- struct{}{}:
	default:
	}
}

func (s watchedStore) Get(ctx context.Context, key string) (io.ReadCloser, error) {
	defer s.signal()
	return s.Store.Get(ctx, key)
}

func (s watchedStore) List(ctx context.Context, prefix, after string, fn func(archive.ObjectInfo) error) error {
	defer s.signal()
	return s.Store.List(ctx, prefix, after, func(i archive.ObjectInfo) error {
		s.signal()
		return fn(i)
	})
}

// open opens the archive, unless it belongs to another history.
func (c *Continuation) open(ctx context.Context, at archive.Options, history string, progress chan<- struct{}) (err error) {
	if at.Store == nil {
		if at.Store, err = archive.OpenStore(at.URL); err != nil {
			return err
		}
	}
	at.Store = watchedStore{at.Store, progress}
	if c.archive, err = archive.Open(ctx, at); err != nil {
		return err
	}
	_, err = c.archive.MatchHistoryID(ctx, history)
	return err
}

func (c *Continuation) findBackup(ctx context.Context) error {
	backups, err := c.archive.NewestBackups(ctx)
	c.Backup = newestPosition(archivedPositions(nil, backups))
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
