package replicate

import (
	"errors"
	"fmt"
	"sync"
	"time"

	"repld/wal"
)

// A standby is being seeded from its request for a snapshot until it has been sent the whole log
// after that snapshot. The node retains that log for it (Sender.SeedNeeds), within a budget. If the
// budget or the standby's disk is too small, the attempt fails with that cause, and the next one
// follows after a pause.

const (
	// seedResumeWindow is how long the log is retained for a standby whose stream has ended.
	seedResumeWindow = 10 * time.Minute
	// shortPause follows an attempt that the standby has refused, which costs little. Any pause
	// ends after this long without a commit.
	shortPause = 5 * time.Second
	// An attempt that falls behind may have copied the whole state. The pause after it doubles.
	minOverrunPause, maxOverrunPause = time.Minute, 16 * time.Minute
)

// seedTracker follows the standbys that are being seeded, across their streams.
type seedTracker struct {
	mu sync.Mutex
	by map[string]*seeding // by name; bounded by the peers of the mesh
}

// seeding is the state of one standby.
type seeding struct {
	stream *senderStream // nil while it is disconnected
	left   time.Time     // when its last stream ended

	running bool    // an attempt is in progress
	after   wal.LSN // while running: the standby needs the log after this LSN

	interruption error // why its last stream ended
	failure      error // of the last attempt that has failed
	retryAt      time.Time
	overrunPause time.Duration // after the last attempt that fell behind
	committed    wal.LSN       // at its last request
	quietSince   time.Time     // when committed was first seen
}

// begin starts an attempt at the given committed LSN, or returns why it has to wait.
func (t *seedTracker) begin(st *senderStream, committed wal.LSN) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	s := t.by[st.peer.Node]
	if s == nil {
		s = new(seeding)
		t.by[st.peer.Node] = s
	}
	// Without writes, no attempt falls behind, and the writes may be waiting for this standby.
	if committed != s.committed {
		s.committed, s.quietSince = committed, time.Now()
	}
	if wait := time.Until(s.retryAt); wait > 0 && time.Since(s.quietSince) < shortPause {
		return fmt.Errorf("%w; the next attempt is in %s", s.failure, wait.Round(time.Second))
	}
	if !s.running {
		s.after = committed
	}
	s.stream, s.running, s.retryAt = st, true, time.Time{}
	return nil
}

// connect makes st the stream of its standby, and reports whether that one is being seeded.
func (t *seedTracker) connect(st *senderStream) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	s := t.by[st.peer.Node]
	if s != nil {
		s.running, s.stream = s.holdsLog(), st
	}
	return s != nil
}

// update calls change with the state of the standby of st, unless a newer stream has replaced st.
func (t *seedTracker) update(st *senderStream, change func(*seeding)) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if s := t.by[st.peer.Node]; s != nil && s.stream == st {
		change(s)
	}
}

// retainAfter records that the standby of st has, or is receiving, everything up to lsn.
func (t *seedTracker) retainAfter(st *senderStream, lsn wal.LSN) {
	t.update(st, func(s *seeding) { s.after = lsn })
}

// finish records that the standby of st has caught up.
func (t *seedTracker) finish(st *senderStream) {
	t.update(st, func(*seeding) { delete(t.by, st.peer.Node) })
}

// disconnect records that st has ended with err.
func (t *seedTracker) disconnect(st *senderStream, err error) {
	refusal, refused := errors.AsType[*RefusedError](err)
	noSpace := refused && refusal.Code == CodeNoSpace
	t.mu.Lock()
	if noSpace && t.by[st.peer.Node] == nil { // it was copying the log
		t.by[st.peer.Node] = &seeding{stream: st}
	}
	t.mu.Unlock()
	t.update(st, func(s *seeding) {
		if s.stream, s.left, s.interruption = nil, time.Now(), err; noSpace {
			s.fail(fmt.Errorf("%s; free up disk space on %s", refusal.Message, st.peer.Node), shortPause)
		}
	})
}

func (s *seeding) fail(cause error, pause time.Duration) {
	s.running, s.failure, s.retryAt = false, cause, time.Now().Add(pause)
	s.quietSince = time.Now()
}

// holdsLog reports whether the log is retained for the standby.
func (s *seeding) holdsLog() bool {
	return s.running && (s.stream != nil || time.Since(s.left) < seedResumeWindow)
}

// SeedNeeds returns the LSN after which the standbys that are being seeded need the log, or false
// if there are none. Without that log they start over, so it deserves a larger budget than
// [Sender.Needs]. Call [Sender.FailSeeds] before trimming it.
func (s *Sender) SeedNeeds() (low wal.LSN, found bool) {
	s.seeding.mu.Lock()
	defer s.seeding.mu.Unlock()
	for _, x := range s.seeding.by {
		if x.holdsLog() && (!found || x.after < low) {
			low, found = x.after, true
		}
	}
	return low, found
}

// FailSeeds ends the seeding of the standbys that need any of the records up to trimmed.
func (s *Sender) FailSeeds(trimmed wal.LSN, cause error) {
	var streams []*senderStream
	s.seeding.mu.Lock()
	for _, x := range s.seeding.by {
		switch {
		case !x.running || x.after >= trimmed:
		case x.stream == nil: // the transfer was not too slow, but interrupted
			x.running = false
		default:
			x.overrunPause = min(max(2*x.overrunPause, minOverrunPause), maxOverrunPause)
			x.fail(cause, x.overrunPause)
			streams = append(streams, x.stream)
		}
	}
	s.seeding.mu.Unlock()
	for _, st := range streams {
		st.stop(cause)
	}
}

// SeedProgress describes the seeding of one standby. It is zero once the standby has caught up.
type SeedProgress struct {
	Running bool  // it is receiving a snapshot, or the log after that
	Failure error // why the last attempt failed, or nil
	// Interruption is why its last stream ended. The transfer then resumes, unless it has failed.
	Interruption error
}

// SeedProgress returns the state of a standby's seeding.
func (s *Sender) SeedProgress(standby string) (p SeedProgress) {
	s.seeding.mu.Lock()
	defer s.seeding.mu.Unlock()
	if x := s.seeding.by[standby]; x != nil {
		p = SeedProgress{Running: x.holdsLog(), Failure: x.failure, Interruption: x.interruption}
	}
	return p
}

// RetrySeed forgets the failure of a standby's seeding, so that the next attempt does not wait.
func (s *Sender) RetrySeed(standby string) {
	s.seeding.mu.Lock()
	defer s.seeding.mu.Unlock()
	if x := s.seeding.by[standby]; x != nil {
		x.failure, x.retryAt, x.overrunPause = nil, time.Time{}, 0
	}
}

// reset forgets all standbys.
func (t *seedTracker) reset() {
	t.mu.Lock()
	defer t.mu.Unlock()
	clear(t.by)
}
