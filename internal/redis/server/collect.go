package server

import (
	"errors"
	"log/slog"
	"slices"

	"repld/internal/redis/commands"
	"repld/internal/redis/conn"
	"repld/internal/redis/ending"
	"repld/internal/redis/resp"
)

// collectBatch builds the next batch and decides how it is executed. It takes complete commands
// from the reader until it reaches a limit or a command that must run alone.
func (s *Session) collectBatch() {
	s.resetBatch()
	limit, size := s.srv.opts.MaxBatch, 0
	if !s.identity.authed {
		limit = 1 // the result of AUTH decides which limits apply to the next request
	}
	// Simulate MULTI and EXEC, so that the mode is decided before anything is executed.
	open, writes := s.tx.open, s.tx.writes
	for len(s.batch.entries) < limit && size < batchBytes {
		e, ok := s.nextEntry()
		if !ok {
			return
		}
		alone := e.cmd != nil && (e.mayBlock || e.isolated || e.cmd.Has(commands.Unbatched) || s.awaitsRelay(&e))
		if alone && (!open || e.cmd.Has(commands.Control)) {
			if len(s.batch.entries) > 0 {
				s.batch.deferred = slices.Insert(s.batch.deferred, 0, e)
				return
			}
			if e.mayBlock {
				s.releaseBeforeBlocking(&e)
			}
			s.batch.entries = append(s.batch.entries, e)
			s.batch.needsSequencer = e.mayBlock
			waits := e.cmd.Has(commands.Blocking) || s.awaitsRelay(&e)
			s.batch.blocking = waits && e.cmd.ArityOK(len(e.args)) && s.identity.authed
			return
		}
		s.batch.entries = append(s.batch.entries, e)
		size += e.size
		if e.cmd == nil || !e.cmd.ArityOK(len(e.args)) {
			if e.cmd != nil && e.cmd.Name == "exec" {
				open, writes = false, false // a malformed EXEC discards the transaction
			}
			continue
		}
		switch {
		case e.cmd.Has(commands.Control):
			switch e.cmd.Name {
			case "multi":
				open = open || s.accepts(&e)
			case "exec":
				s.batch.entries[len(s.batch.entries)-1].endsWrites = open && writes
				s.batch.needsSequencer = s.batch.needsSequencer || open && (writes || s.tx.watching)
				if s.tx.unbatched {
					return // it may change which commands are allowed next
				}
				open, writes = false, false
			case "discard":
				open, writes = false, false
			case "watch":
				s.batch.needsSequencer = s.batch.needsSequencer || !open
			}
		case open && e.cmd.Has(commands.Unbatched) && !e.cmd.Has(commands.Read):
			return // EXEC belongs to a later batch, which knows of this command
		case open:
			writes = writes || e.cmd.Has(commands.Write)
		default:
			s.batch.needsSequencer = s.batch.needsSequencer || e.cmd.Has(commands.Write)
		}
	}
}

// discardInput drops the commands that were received and are not in the batch.
func (s *Session) discardInput() {
	s.batch.deferred, s.input.err, s.input.buffer = nil, nil, resp.NewReader(s.srv.opts.Limits)
	s.input.buffer.SetAuthenticated(s.identity.authed)
}

// protocolError reports s.input.err and marks the connection for closing.
func (s *Session) protocolError() conn.State {
	if _, denied := errors.AsType[deniedError](s.input.err); denied {
		return conn.Closing
	}
	s.srv.stats.ProtocolErrors.Add(1)
	if s.input.err == errHTTP {
		s.srv.opts.LogLimiter.Log(s.identity.host(), "client disconnected: it sent an HTTP request, possibly a cross-protocol attack from a web page", slog.String("from", s.identity.host()))
	} else {
		s.identity.logLimit("client disconnected: protocol error", slog.Any("error", s.input.err))
		s.reportRefusedRequest(s.input.err)
		s.out.Error("ERR " + s.input.err.Error())
	}
	s.end.Record(ending.ProtocolError)
	return conn.Closing
}

// nextEntry returns the next command left over from a previous batch, or else the next one from the
// input.
func (s *Session) nextEntry() (batchEntry, bool) {
	if b := &s.batch; len(b.deferred) > 0 {
		e := b.deferred[0]
		b.deferred = b.deferred[1:]
		return e, true
	}
	if !s.end.Allows(ending.Start) {
		return batchEntry{}, false
	}
	e, ok := s.input.next()
	if err := s.checkPrefixCommand(&e); err != nil {
		s.input.err = err
		return batchEntry{}, false
	}
	s.hideDisabled(&e)
	return e, ok
}

// resetBatch clears the previous batch and frees oversized buffers.
func (s *Session) resetBatch() {
	if len(s.batch.deferred) == 0 {
		s.memory.wanted = nil // no restarted command is left
	}
	if len(s.batch.deferred) == 0 || s.batch.deferred[0].restarts == 0 {
		s.call.Precomputation.Reset()
	}
	s.call.ModuleMemo = nil // no budget has its memory
	if len(s.batch.entries) > 0 && s.input.buffer.Oversized() && len(s.batch.deferred) == 0 {
		s.batch.hasLargeData = true
	}
	if s.batch.reset() { // free large arguments now rather than at the next command
		s.forgetArguments()
		s.input.buffer.Release()
		s.memory.settleInput()
		s.memory.settleOutput()
	}
	s.router.route = route{}
	s.router.retry.Done()
}
