package server

import (
	"slices"
	"time"

	"repld/internal/redis/commands"
)

// requestTimer measures the requests of a session for [Options.Latencies]. A connection reads only
// when it has collected the complete requests in its buffer, so a request has arrived with the
// latest read. The requests of one read count from the arrival of the first. All times count from
// the start of the server.
type requestTimer struct {
	srv *Server

	arrived  time.Duration // the latest read, moved forward by the waits of blocking commands since
	executed time.Duration // how long after that the sequencer had executed the batch

	waiting   bool // a command is blocked
	waitBegan time.Duration
	waitEnded time.Duration

	unsent  []timedRequests // their replies are in the session's output
	settled []timedRequests // their replies are in [heldBatches.settled]
}

// timedRequests counts requests that have arrived together.
type timedRequests struct {
	arrived       time.Duration
	reads, writes int
}

// InputArrived implements [conn.Session].
func (s *Session) InputArrived(at time.Time) {
	s.confirmation.inputArrived()
	if len(s.batch.deferred) > 0 {
		return // the input joins reads that have waited longer; see [heldBatches.postponeReads]
	}
	s.timer.arrived = max(at.Sub(s.srv.started), s.timer.waitEnded)
}

// beginWait stops the time for a blocked command, and for those that are pipelined behind it.
func (t *requestTimer) beginWait() {
	if !t.waiting {
		t.waiting, t.waitBegan = true, time.Since(t.srv.started)
	}
}

// endWait lets the time run again from now on, if it was stopped.
func (t *requestTimer) endWait(now time.Time) {
	if t.waiting {
		t.waiting = false
		t.waitEnded = now.Sub(t.srv.started)
		t.arrived += t.waitEnded - t.waitBegan
	}
}

// endExecution notes when the last command of the batch has ended under the sequencer lock.
func (t *requestTimer) endExecution(at time.Duration) { t.executed = at - t.arrived }

// timeBatch counts the requests of the batch that has ended. A transaction is one request.
func (s *Session) timeBatch() {
	t := &s.timer
	if s.mode == modeSubmit && s.batch.wroteRecord() {
		s.srv.opts.Latencies.Execute.Observe(t.executed, 1)
	}
	// Only the active knows how long a command was blocked, so it counts such a command for the
	// standby. A refused one will be sent again.
	switch mayBlock := s.batch.mayBlockOnKey(); {
	case s.relayed && (!mayBlock || s.refused != nil):
		return
	case s.mode == modeView && mayBlock:
		t.waitEnded = time.Since(t.srv.started)
		return
	}
	r := timedRequests{arrived: t.arrived}
	for i := range s.batch.entries {
		switch e := &s.batch.entries[i]; {
		case e.cmd == nil, e.local, e.isQueued(), e.from == e.to:
		case e.cmd.Has(commands.Write), e.endsWrites:
			r.writes++
		case e.cmd.Has(commands.Read), e.cmd.Name == "exec":
			r.reads++
		}
	}
	switch last := len(t.unsent) - 1; {
	case r.reads+r.writes == 0:
	case last >= 0 && t.unsent[last].arrived == r.arrived:
		t.unsent[last].reads += r.reads
		t.unsent[last].writes += r.writes
	default:
		t.unsent = append(t.unsent, r)
	}
}

// takeUnsent returns the requests whose replies leave the session's output to be held.
func (t *requestTimer) takeUnsent() []timedRequests {
	taken := slices.Clone(t.unsent)
	t.unsent = t.unsent[:0]
	return taken
}

// OutputSent implements [conn.Session]. It concerns the replies that [Session.ClearOutput] drops.
func (s *Session) OutputSent(at time.Time) {
	now, latencies := at.Sub(s.srv.started), s.srv.opts.Latencies
	var answered []timedRequests
	if len(s.held.settled) > 0 {
		answered = s.timer.settled
	} else if !s.held.pending() {
		answered = s.timer.unsent
	}
	for _, r := range answered {
		latencies.Read.Observe(now-r.arrived, r.reads)
		latencies.Write.Observe(now-r.arrived, r.writes)
	}
	if s.submission.resultTime != 0 {
		latencies.Reply.Observe(now-s.submission.resultTime, 1)
		s.submission.resultTime = 0
	}
}
