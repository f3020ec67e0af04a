package server

import (
	"context"

	"repld/internal/redis/commands"
	"repld/internal/redis/link"
)

// getLink returns the link that the session holds, or one from the pool.
func (s *Session) getLink(ctx context.Context) (*link.Link, error) {
	if s.fwd.link != nil {
		return s.fwd.link, nil
	}
	return s.srv.links.Get(ctx)
}

// keepOrReturn keeps the link while keys are watched on it.
func (s *Session) keepOrReturn(l *link.Link) {
	if s.fwd.watches {
		s.fwd.link = l
		return
	}
	s.fwd.link = nil
	s.srv.links.Put(l)
}

// closeLink closes the session's link. Keys that are watched on it count as changed.
func (s *Session) closeLink(l *link.Link) {
	_ = l.Conn.Close()
	s.fwd.lost = s.fwd.lost || s.fwd.watches
	s.fwd.link, s.fwd.watches = nil, false
}

// breakLink closes a link whose answer did not come or was a refusal. Idle links lead to the same
// node, and are closed too, unless the cause is that this session's client has gone.
func (s *Session) breakLink(l *link.Link) {
	s.closeLink(l)
	if !s.info.Kick.Load() {
		s.srv.links.DropIdle()
	}
}

// dropLink gives up the link that the session holds because keys are watched on it.
func (s *Session) dropLink() {
	if s.fwd.link != nil {
		s.closeLink(s.fwd.link)
	}
}

// dropWatch forgets what is watched on the active, or was when it ended: UNWATCH, DISCARD, the end of EXEC.
func (s *Session) dropWatch() {
	s.dropLink()
	s.fwd.lost = false
}

// send writes the commands from next to end.
func (s *Session) send(l *link.Link, end int) error {
	r := link.Request{Proto: s.out.Proto(), Last: s.lastFor(end), DB: s.call.DB, Rights: s.user.Rights()}
	for i := s.next; i < end; i++ {
		r.Commands += s.wireCommands(&s.batch[i])
	}
	if l.Version >= link.Outcomes && s.find(end, s.wantsSavedReply) < end {
		r.Number, r.Stamp = l.NextNumber(), s.srv.opts.Backend.Status().Committed
	}
	return l.Send(r, func(b []byte) []byte {
		for i := s.next; i < end; i++ {
			e := &s.batch[i]
			if e.cmd.Name == "exec" {
				b = link.AppendCommand(b, [][]byte{[]byte("MULTI")})
				for _, q := range s.tx.queued {
					b = link.AppendCommand(b, q.args)
				}
			}
			b = link.AppendCommand(b, e.args)
		}
		return b
	})
}

// lastFor is the place of the connection's last write as the commands up to end need it. If that is not known, a WAIT must find nobody there; but a write comes to a
// place of its own, which an older active only tells if it is behind the one that it was given.
func (s *Session) lastFor(end int) link.Place {
	if s.last.LSN != unknownPlace {
		return s.last
	}
	for i := s.next; i < end; i++ {
		if s.batch[i].cmd.IsWait() {
			return s.last
		}
		if s.batch[i].cmd.Has(commands.Write) || s.batch[i].cmd.Name == "exec" {
			break
		}
	}
	return link.Place{}
}

// tookPlace takes the place of the connection's last write from an answer, unless it is the one that was sent.
func (s *Session) tookPlace(at link.Place) {
	if at.LSN != 0 && (at.LSN != s.last.LSN || at.Epoch != 0) {
		s.last = at
	}
}
