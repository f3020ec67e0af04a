package saves

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"repld/internal/base/aligntick"
	"repld/internal/redis/redisdir"
	"repld/wal"
)

const (
	checkInterval = time.Second
	// A scheduled save waits for pauseFactor times as long as the last save took.
	pauseFactor = 19
	retryDelay  = 5 * time.Second
	// shortagePause replaces retryDelay while a disk that was too small has gained no space.
	shortagePause = 15 * time.Minute
	// aofInterval keeps steady writes from changing the AOF all the time.
	aofInterval = 10 * time.Second
	// copyPause is limited, because some clients turn rewrites off for good.
	copyPause = 15 * time.Minute
	// savePause replaces aofInterval after a client's save, because tar fails if a file changes.
	savePause = time.Minute
	// exportPoll is the first interval of checks after an export, so that few kills come earlier.
	exportPoll = 5 * time.Millisecond
)

// Run saves and watches the files until ctx ends. That aborts a running save, unless the AOF needs
// it for its next append.
func (s *Saver) Run(ctx context.Context) {
	defer close(s.stopped)
	tick := aligntick.NewTicker(checkInterval)
	defer tick.Stop()
	for ctx.Err() == nil {
		exports := s.recentExports()
		conflict := s.o.Files.Check(exports)
		s.pollCursor()
		if ended := s.aofEnded(); ended != nil {
			s.endAOF(ended)
			continue
		}
		if s.isDue() {
			s.save(ctx)
			continue
		}
		if s.cursor != nil && s.isAOFDue(s.appendNotBefore) {
			s.appendIfSpace()
			continue
		}
		var poll <-chan time.Time
		if n := len(exports); n > 0 && time.Since(exports[n-1].Ended) < checkInterval {
			poll = time.After(max(exportPoll, time.Since(exports[n-1].Ended)/4))
		} else {
			s.setAlarm(cmp.Or(s.failure(), conflict, s.checkLag()))
		}
		select {
		case <-tick.C:
		case <-poll:
		case <-s.wake:
		case <-ctx.Done():
		}
	}
}

// isDue reports whether a file has to be replaced.
func (s *Saver) isDue() bool {
	s.mu.Lock()
	requested := s.mu.next != nil
	wanted := s.rewriteWanted && s.mu.status.AppendOnly
	s.mu.Unlock()
	scheduled := (s.cursor == nil && s.isAOFDue(s.notBefore)) ||
		(!s.isPaused(s.notBefore) && (wanted || s.isSnapshotDue()))
	return requested || (scheduled && !s.awaitsSpace())
}

// awaitsSpace keeps a save that cannot succeed from filling the disk again and again.
func (s *Saver) awaitsSpace() bool {
	was := max(0, s.shortage.spareBytes)
	return time.Now().Before(s.shortage.until) && s.o.Files.SpareBytes() <= was+was/10+minAppendSpace
}

// failure returns the error of a save or an append that no later one has made good.
func (s *Saver) failure() error {
	if s.isAOFDeleted() {
		return errors.Join(redisdir.ErrAOFDeleted, s.snapshot.err)
	}
	return cmp.Or(s.aof.err, s.snapshot.err, s.rewriteErr)
}

func (s *Saver) isAOFDeleted() bool { return s.o.Files.Saved().AOFDeleted && s.Status().AppendOnly }

// isPaused reports whether scheduled work has to wait.
func (s *Saver) isPaused(notBefore time.Time) bool {
	now := time.Now()
	s.mu.Lock()
	defer s.mu.Unlock()
	return now.Before(notBefore) || now.Before(s.mu.copyUntil) || !s.ready.Load()
}

func (s *Saver) isAOFDue(notBefore time.Time) bool {
	interval := aofInterval
	switch {
	case s.isAOFDeleted():
		return false
	case s.aof.forClient:
		interval = savePause
	case s.aof.inherited && s.cursor == nil:
		interval = 0 // as after a kill or an import; until this rewrite, a stop cannot append
	}
	failed := s.aof.err != nil && s.Status().AppendOnly
	return (failed || s.aofLags()) && !s.isPaused(notBefore) && time.Since(s.aof.savedAt) >= interval
}

// isSnapshotDue also repeats a failed save, unless there is no schedule.
func (s *Saver) isSnapshotDue() bool {
	schedule := s.Schedule()
	return s.outdated || (s.snapshot.err != nil && len(schedule) > 0) ||
		schedule.isDue(time.Since(s.snapshot.savedAt), s.Status().Changes)
}

// attempt is one save.
type attempt struct {
	request       *request // that it answers, or nil
	began         time.Time
	appendOnly    bool
	snapshot, aof bool // the files that it brings up to date
	current       bool // they need all acknowledged writes
	rewrites      bool // otherwise an append is enough for the AOF
	at            wal.Position
	err           error
}

// save makes one attempt, which answers the waiting request.
func (s *Saver) save(ctx context.Context) {
	s.awaitNewSecond(ctx)
	_ = s.o.Files.Check(s.recentExports()) // Save reports a conflict
	ctx, yield := context.WithCancel(ctx)
	defer yield()
	s.attempt(ctx, s.begin(time.Now(), yield))
}

func (s *Saver) attempt(ctx context.Context, a attempt) {
	if !a.aof {
		s.dropCursor(errReplaced)
	} else if s.cursor != nil && s.aofLags() {
		s.appendIfSpace() // SHUTDOWN saves too, and may be cut short
	}
	a.rewrites = a.aof && (s.cursor == nil || a.current || s.rewriteWanted)
	a.at, a.err = s.writeFiles(ctx, a)
	took := time.Since(a.began)
	s.notBefore = time.Now().Add(pauseFactor * took)
	switch {
	case a.err == nil:
		s.noteSuccess(a, took)
	case ctx.Err() == nil:
		s.noteFailure(a)
	}
	s.setAlarm(s.failure())
	if a.err == nil || ctx.Err() == nil || !s.handOver(a) {
		s.recordResult(a)
	}
}

// handOver lets the save for a stop answer the request of the one that it has aborted.
func (s *Saver) handOver(a attempt) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.mu.next.isForStop() {
		return false
	}
	s.mu.running = false
	s.mu.status.Began = time.Time{}
	s.mu.next.aborted = a.request
	s.mu.next.recreate = s.mu.next.recreate || a.request.recreatesAOF()
	return true
}

func (s *Saver) noteSuccess(a attempt, took time.Duration) {
	s.shortage = shortage{}
	done := outcome{savedAt: time.Now(), forClient: a.request != nil && a.request.forClient}
	if a.rewrites || !a.aof {
		s.rewriteTook = took
		s.rewriteWanted = false
		s.rewriteErr = nil
		s.appendNotBefore = time.Time{}
		s.aof = done
		s.recordAOF()
	}
	if a.snapshot {
		s.snapshot = done
		s.outdated = false
		s.o.Logger.Info("DB saved on disk", "lsn", a.at.LSN, "took", took) // the words of Redis
	}
}

func (s *Saver) noteFailure(a attempt) {
	s.notBefore = s.notBefore.Add(retryDelay)
	if errors.Is(a.err, redisdir.ErrNoSpace) {
		s.shortage = shortage{s.o.Files.SpareBytes(), time.Now().Add(shortagePause)}
	}
	err := fmt.Errorf("the last save has failed, so the files of Redis have old data: %w", a.err)
	if a.snapshot {
		s.snapshot.err = err
	}
	s.pollCursor()
	switch {
	case !a.rewrites:
	case s.cursor == nil:
		s.aof.err = err
	default:
		s.rewriteWanted = true
		s.rewriteErr = fmt.Errorf("the AOF gets appends, but its rewrite has failed: %w", a.err)
	}
}

func (s *Saver) begin(now time.Time, yield context.CancelFunc) attempt {
	due := s.isSnapshotDue()
	deleted := s.isAOFDeleted()
	s.mu.Lock()
	defer s.mu.Unlock()
	a := attempt{request: s.mu.next, began: now, appendOnly: s.mu.status.AppendOnly}
	a.aof = a.appendOnly && (!deleted || a.request.recreatesAOF())
	a.snapshot = due || a.request.wantsSnapshot() || !a.aof
	a.current = a.request != nil || s.mu.copyWaits || s.outdated
	s.mu.next = nil
	s.mu.running = true
	if !a.request.isForStop() { // a repeated SHUTDOWN must not keep the first from ending
		s.mu.yield = yield
	}
	if a.snapshot {
		s.mu.status.Began = now
	}
	return a
}

// writeFiles replaces the cursor only once a rewrite has succeeded, so that appends can follow one
// that fails or that a stop aborts.
func (s *Saver) writeFiles(ctx context.Context, a attempt) (at wal.Position, err error) {
	if err := s.o.Files.SetAppendOnly(a.appendOnly); err != nil {
		return at, err
	}
	s.o.Files.SetPreamble(s.Preamble())
	if !a.rewrites {
		return s.export(ctx, redisdir.Plan{Snapshot: a.snapshot}, s.cursor)
	}
	next, err := s.o.Pin()
	if err != nil {
		return at, err
	}
	if next != nil && a.current && !next.IsCurrent() { // a client needs the writes of the active
		next.Close()
		next = nil
	}
	if s.cursor == nil && next != nil {
		var done func()
		ctx, done = s.outliveStop(ctx)
		defer done()
	}
	plan := redisdir.Plan{
		Snapshot: a.snapshot, AOF: true, Continued: next != nil, Recreate: a.request.recreatesAOF(),
	}
	at, err = s.export(ctx, plan, next)
	if err == nil {
		s.dropCursor(errReplaced)
		s.cursor = next
	} else if next != nil {
		next.Close()
	}
	return at, err
}

// export saves the state of from, or without one, all acknowledged writes.
func (s *Saver) export(ctx context.Context, plan redisdir.Plan, from Cursor) (at wal.Position, err error) {
	err = s.o.Files.Save(plan, func(w io.Writer) (wal.LSN, error) {
		s.mu.Lock()
		s.mu.scanning = true
		s.mu.Unlock()
		defer s.recordProgress()
		export := s.o.Export
		at = s.o.Latest()
		if from != nil {
			export = from.Export
			at = from.Position()
		}
		return at.LSN, export(ctx, progressWriter{s, w})
	})
	return at, err
}

type progressWriter struct {
	s  *Saver
	to io.Writer
}

// Write implements io.Writer.
func (w progressWriter) Write(b []byte) (int, error) {
	w.s.recordProgress()
	return w.to.Write(b)
}

func (s *Saver) recordProgress() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.scanning = false
	s.mu.wroteAt = time.Now()
}

func (s *Saver) recordResult(a attempt) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.running = false
	s.mu.status.AOFFailed = s.aof.err != nil || s.rewriteErr != nil
	if a.aof && a.err == nil {
		s.mu.aofSaved = a.at
		if s.mu.copyWaits && s.mu.next == nil {
			s.mu.copyWaits = false
			s.mu.copyUntil = time.Now().Add(copyPause)
		}
	}
	if a.snapshot {
		s.recordSnapshotLocked(a)
	}
	for r := a.request; r != nil; r = r.aborted {
		r.err = a.err
		close(r.done)
	}
}

func (s *Saver) recordSnapshotLocked(a attempt) {
	status := &s.mu.status
	status.Took = time.Since(status.Began)
	status.Began = time.Time{}
	status.Failed = a.err != nil
	if a.err == nil {
		status.Saves++
		s.mu.saved = a.at
		// A job that has asked during a scheduled save must wait for its own.
		if a.request.wantsSnapshot() || !s.mu.next.wantsSnapshot() {
			status.LastSave = s.snapshot.savedAt
		}
	}
}

// awaitNewSecond delays a BGSAVE that would not change LASTSAVE.
func (s *Saver) awaitNewSecond(ctx context.Context) {
	s.mu.Lock()
	background := s.mu.next != nil && s.mu.next.background && !s.mu.next.forStop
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
