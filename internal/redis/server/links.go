package server

import (
	"context"

	"repld/internal/redis/commands"
	"repld/internal/redis/forward"
)

// getLink returns the link that the session holds, or one from the pool.
func (s *Session) getLink(ctx context.Context) (*forward.Link, error) {
	if s.fwd.link != nil {
		return s.fwd.link, nil
	}
	return s.srv.links.Get(ctx)
}

// releaseLink returns the link to the pool, unless keys are watched on it. In that case the session
// keeps it.
func (s *Session) releaseLink(l *forward.Link) {
	if s.fwd.watching {
		s.fwd.link = l
		return
	}
	s.fwd.link = nil
	s.srv.links.Put(l)
}

// closeLink closes the session's link. Keys that are watched on it count as changed.
func (s *Session) closeLink(l *forward.Link) {
	_ = l.Conn.Close()
	s.fwd.watchLost = s.fwd.watchLost || s.fwd.watching
	s.fwd.link, s.fwd.watching = nil, false
}

// closeFailedLink closes a link that returned a refusal or no answer. It also closes the idle
// links, which lead to the same node, unless the cause was that this session's client disconnected.
func (s *Session) closeFailedLink(l *forward.Link) {
	s.closeLink(l)
	if !s.info.CloseRequested.Load() {
		s.srv.links.DropIdle()
	}
}

// closeWatchLink closes the link that the session holds for its watched keys, if any.
func (s *Session) closeWatchLink() {
	if s.fwd.link != nil {
		s.closeLink(s.fwd.link)
	}
}

// clearRemoteWatches clears the watches on the active, including lost ones. It is called for
// UNWATCH and DISCARD, and after EXEC.
func (s *Session) clearRemoteWatches() {
	s.closeWatchLink()
	s.fwd.watchLost = false
}

// sendOnLink writes the commands from next to end.
func (s *Session) sendOnLink(l *forward.Link, end int) error {
	r := forward.Request{Proto: s.out.Proto(), Last: s.writePosFor(end), DB: s.call.DB, Rights: s.user.Rights()}
	for i := s.next; i < end; i++ {
		r.Commands += s.wireCommandCount(&s.batch[i])
	}
	if l.Version >= forward.VersionOutcomes && s.findInBatch(end, s.wantsSavedReply) < end {
		r.Number, r.Stamp = l.NextRequestNumber(), s.srv.opts.Backend.Status().Committed
	}
	return l.Send(r, func(b []byte) []byte {
		for i := s.next; i < end; i++ {
			e := &s.batch[i]
			if e.cmd.Name == "exec" {
				b = forward.AppendCommand(b, [][]byte{[]byte("MULTI")})
				for _, q := range s.tx.queued {
					b = forward.AppendCommand(b, q.args)
				}
			}
			b = forward.AppendCommand(b, e.args)
		}
		return b
	})
}

// writePosFor returns the last-write position to send with the commands up to end. If the position
// is unknown, a WAIT must count no standbys, so unknownLSN is sent. If a write comes first, zero is
// sent instead, because an older active reports a write's position only if it is after the one that
// it was given.
func (s *Session) writePosFor(end int) forward.LastWritePos {
	if s.lastWrite.LSN != unknownLSN {
		return s.lastWrite
	}
	for i := s.next; i < end; i++ {
		if s.batch[i].cmd.IsWait() {
			return s.lastWrite
		}
		if s.batch[i].cmd.Has(commands.Write) || s.batch[i].cmd.Name == "exec" {
			break
		}
	}
	return forward.LastWritePos{}
}

// updateWritePos stores the last-write position from an answer, unless the answer only echoes the
// one that was sent.
func (s *Session) updateWritePos(at forward.LastWritePos) {
	if at.LSN != 0 && (at.LSN != s.lastWrite.LSN || at.Epoch != 0) {
		s.lastWrite = at
	}
}
