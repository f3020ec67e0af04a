package saves

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"repld/internal/base/aligntick"
	"repld/wal"
)

const (
	checkInterval = time.Second
	// A scheduled save waits for pauseFactor times as long as the last save took.
	pauseFactor = 19
	retryDelay  = 5 * time.Second
	// exportPoll is the first interval of checks after an export, so that few kills come earlier.
	exportPoll = 5 * time.Millisecond
)

// Run saves and watches the files until ctx ends, which aborts a running save.
func (s *Saver) Run(ctx context.Context) {
	defer close(s.stopped)
	tick := aligntick.NewTicker(checkInterval)
	defer tick.Stop()
	for ctx.Err() == nil {
		exports := s.recentExports()
		conflict := s.o.Files.Check(exports)
		if s.Status().InProgress || s.isDue() {
			s.save(ctx)
			continue
		}
		var poll <-chan time.Time
		if n := len(exports); n > 0 && time.Since(exports[n-1].Ended) < checkInterval {
			poll = time.After(max(exportPoll, time.Since(exports[n-1].Ended)/4))
		} else {
			s.setAlarm(cmp.Or(s.saveErr, conflict))
		}
		select {
		case <-tick.C:
		case <-poll:
		case <-s.wake:
		case <-ctx.Done():
		}
	}
}

// isDue also repeats a failed save, unless there is no schedule.
func (s *Saver) isDue() bool {
	schedule := s.Schedule()
	switch {
	case time.Now().Before(s.notBefore) || !s.ready.Load():
		return false
	case s.outdated, s.saveErr != nil && len(schedule) > 0:
		return true
	}
	return schedule.isDue(time.Since(s.savedAt), s.Status().Changes)
}

// Finish makes the save of a stop, if one is needed. Call it once the clients have gone and the
// context of [Saver.Run] has ended.
func (s *Saver) Finish(ctx context.Context) {
	<-s.stopped
	_ = s.o.Files.Check(s.recentExports()) // the save or the next start reports a conflict
	s.mu.Lock()
	mode := s.mu.atStop
	s.mu.Unlock()
	current := s.Status().Changes == 0 && s.o.Files.Saved().Complete && !s.outdated
	if s.SavesAtStop(mode) && s.ready.Load() && !current {
		s.o.Logger.Info("saving before the stop; interrupting this loses no write")
		s.save(ctx)
	}
	if s.o.Applied() == s.o.Files.Saved().LSN {
		return // putting these files back would change nothing
	}
	if err := s.o.Files.Stamp(); err != nil {
		s.o.Logger.Warn("failed to update the record of the files of Redis", "error", err)
	}
}

// save makes one attempt, which answers the waiting request.
func (s *Saver) save(ctx context.Context) {
	s.awaitNewSecond(ctx)
	_ = s.o.Files.Check(s.recentExports()) // Save reports a conflict
	began := time.Now()
	s.mu.Lock()
	r := s.mu.next
	s.mu.next = nil
	s.mu.status.Began = began
	s.mu.Unlock()

	lsn, err := s.writeFiles(ctx)
	took := time.Since(began)
	s.notBefore = time.Now().Add(pauseFactor * took)
	switch {
	case err == nil:
		s.saveErr = nil
		s.outdated = false
		s.savedAt = time.Now()
		s.o.Logger.Info("DB saved on disk", "lsn", lsn, "took", took) // the words of Redis
	case !errors.Is(ctx.Err(), context.Canceled):
		s.saveErr = fmt.Errorf("the last save has failed, so a copy of the snapshot has old "+
			"data: %w", err)
		s.notBefore = s.notBefore.Add(retryDelay)
	}
	s.setAlarm(s.saveErr)
	s.recordResult(r, lsn, err)
}

func (s *Saver) writeFiles(ctx context.Context) (lsn wal.LSN, err error) {
	if err := s.o.Files.SetAppendOnly(s.Status().AppendOnly); err != nil {
		return 0, err
	}
	err = s.o.Files.Save(func(w io.Writer) (wal.LSN, error) {
		lsn = s.o.Applied()
		return lsn, s.o.Export(ctx, w)
	})
	return lsn, err
}

func (s *Saver) recordResult(r *request, lsn wal.LSN, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	status := &s.mu.status
	status.Took = time.Since(status.Began)
	status.Began = time.Time{}
	status.Failed = err != nil
	if err == nil {
		status.Saves++
		s.mu.saved = lsn
		// A job that has asked during a scheduled save must wait for its own.
		if r != nil || s.mu.next == nil {
			status.LastSave = s.savedAt
		}
	}
	if r != nil {
		r.err = err
		close(r.done)
	}
}

// awaitNewSecond delays a BGSAVE that would not change LASTSAVE.
func (s *Saver) awaitNewSecond(ctx context.Context) {
	s.mu.Lock()
	background := s.mu.next != nil && s.mu.next.background
	wait := time.Until(time.Unix(s.mu.status.LastSave.Unix()+1, 0))
	s.mu.Unlock()
	if background && wait > 0 && wait <= time.Second {
		select {
		case <-time.After(wait):
		case <-ctx.Done():
		}
	}
}

func (s *Saver) setAlarm(err error) {
	text := ""
	if err != nil {
		text = err.Error()
	}
	if text == s.alarm {
		return
	}
	s.alarm = text
	s.o.Alarm(text)
	if err != nil {
		s.o.Logger.Error("cannot save", "error", err)
	}
}
