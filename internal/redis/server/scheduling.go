package server

import (
	"repld/internal/redis/commands"
	"repld/internal/redis/conn"
)

var _ conn.Session = (*Session)(nil)

// This file has what package conn needs to know to choose the goroutine that drives a session.

// SetOnLoop implements [conn.Session].
func (s *Session) SetOnLoop(yes bool) { s.inLoop = yes }

// mayStallLoop reports whether the batch may block or run long enough to delay other connections.
func (s *Session) mayStallLoop() bool {
	switch first := &s.batch.entries[0]; {
	case len(s.batch.entries) == 1 && first.cmd != nil && first.cmd.Has(commands.Unbatched), s.tx.unbatched:
		return true
	case first.restarts > 0 && !first.requeued, s.srv.large.anyInBatch(s.batch.entries), s.long.expected():
		return true
	case s.batch.onlyReadsData():
		return !s.srv.opts.Backend.ReadyToRead()
	}
	return !s.srv.opts.Backend.Ready()
}

// missScore summarizes the recent commands of a connection. It rises if more than a fifth of the
// reads miss the caches, and falls with every write.
type missScore int

const (
	coldScore    missScore = 64
	maxMissScore missScore = 96
)

func (m *missScore) add(n missScore) { *m = min(max(*m+n, 0), maxMissScore) }

func (m *missScore) recordWrite() { m.add(-16) }

// recordDiskRead makes the connection cold at once. A few cached reads undo that.
func (m *missScore) recordDiskRead() { *m = max(*m, coldScore) }

func (m *missScore) recordRead(missed bool) {
	if missed {
		m.add(4)
	} else {
		m.add(-1)
	}
}

// IsCold implements [conn.Session]. A connection that writes much is not cold: the workers would
// only compete for the sequencer lock, and commit smaller frames. Nor is one that has to wait
// before it can read.
func (s *Session) IsCold() bool {
	return s.reads.misses >= coldScore && !s.held.pending() && !s.confirmation.missing()
}

// RetryWithoutFetch implements [conn.Session].
func (s *Session) RetryWithoutFetch(enqueue func() bool) bool {
	if s.miss == nil || s.batch.needsSequencer || len(s.batch.entries) != 1 || s.batch.entries[0].restarts != 1 {
		return false
	}
	if s.gainsFromFetch(&s.batch.entries[0]) || !enqueue() {
		return false
	}
	s.miss, s.batch.entries[0].requeued = nil, true
	return true
}

// AcceptsPush implements [conn.Session].
func (s *Session) AcceptsPush() bool { return s.pushes.accepts() }

// AwaitsPush implements [conn.Session]. Queued confirmations alone do not count.
func (s *Session) AwaitsPush() bool {
	return s.pushes.accepts() && !(s.subscriptions.queued && s.pushes.count.Load() == 1)
}

// HasPushRequest implements [conn.Session].
func (s *Session) HasPushRequest() bool { return s.pushes.hasRequest() }

// StopPushes implements [conn.Session].
func (s *Session) StopPushes() {
	s.tracker.disable()
	s.srv.monitors.remove(s)
	s.subscriptions.stop()
}
