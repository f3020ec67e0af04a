package saves

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"repld/internal/redis/redisdir"
	"repld/wal"
)

// Cursor is a pinned state of this node, which the AOF holds or is about to hold. After an error,
// it can only be closed.
type Cursor interface {
	Position() wal.Position
	// IsCurrent reports whether it has all writes that were acknowledged before it was pinned.
	IsCurrent() bool
	// Export writes the state as an RDB file.
	Export(context.Context, io.Writer) error
	// Poll takes note of new records. It fails if the state has to be released, or if a rewrite is
	// cheaper than an append of up to room bytes.
	Poll(room int64) error
	// Advance moves to the present state, and calls use with a function that writes the commands
	// that lead there. The error is [redisdir.ErrRewrite] if there are no such commands.
	Advance(_ context.Context, _ redisdir.Room, use func(write func(io.Writer) error) error) error
	Close()
}

// Resume lets appends continue the AOF of the last stop, if that has the node's present state. Call
// it before the node writes, and only if the LSN of the last save is known to be of its history.
func (s *Saver) Resume(pin func() (Cursor, error)) {
	if s.o.Files.Room().Bytes == 0 {
		return
	}
	c, err := pin()
	if err != nil {
		return // a rewrite follows the first change
	}
	s.cursor = c
	if c.Position().LSN != s.o.Files.Saved().LSN {
		s.dropCursor(errors.New("the state differs from the AOF"))
	}
}

// dropCursor makes the next change of the AOF a rewrite.
func (s *Saver) dropCursor(why error) {
	if s.cursor != nil {
		s.o.Logger.Debug("appends to the AOF end", "reason", why)
		s.cursor.Close()
		s.cursor = nil
	}
}

var errReplaced = errors.New("a save replaces it")

// pollCursor bounds the disk space and the memory that the cursor holds.
func (s *Saver) pollCursor() {
	if s.cursor == nil {
		return
	}
	room := s.o.Files.Room().Bytes
	if room == 0 || !s.Status().AppendOnly {
		s.dropCursor(redisdir.ErrRewrite)
	} else if err := s.cursor.Poll(room); err != nil {
		s.dropCursor(err)
	}
}

// appendChanges brings the AOF up to date, or else drops the cursor.
func (s *Saver) appendChanges(ctx context.Context) {
	began := time.Now()
	var generating time.Duration // leaves out the syncs, and the first read of the file
	err := s.cursor.Advance(ctx, s.o.Files.Room(), func(write func(io.Writer) error) error {
		return s.o.Files.Append(func(w io.Writer) error {
			defer func(from time.Time) { generating += time.Since(from) }(time.Now())
			return write(w)
		}, s.cursor.Position().LSN)
	})
	if err != nil {
		s.dropCursor(err)
		if !errors.Is(err, redisdir.ErrRewrite) && ctx.Err() == nil {
			s.aof.err = fmt.Errorf("an append has failed, so the AOF has old data: %w", err)
			s.mu.Lock()
			s.mu.status.AOFFailed = true
			s.mu.Unlock()
		}
		return
	}
	s.aof = outcome{savedAt: began}
	s.mu.Lock()
	s.mu.aofSaved = s.cursor.Position()
	s.mu.Unlock()
	s.appendNotBefore = time.Now().Add(pauseFactor * generating)
	// The pause after a slower append would leave the AOF older than rewrites do.
	if generating > max(s.rewriteTook, aofInterval/(pauseFactor+1)) {
		s.dropCursor(errors.New("a rewrite is faster"))
	}
}
