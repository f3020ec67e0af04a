package server

import (
	"time"

	"repld/internal/redis/commands"
)

// StreamReply implements commands.Host. Later commands wait until the streamed reply is complete.
func (s *Session) GoOn(l *commands.Listing) bool {
	if s.mode != modeView {
		return false // replies are being rewritten
	}
	s.listing = l
	s.listening.holdAll()
	s.endBatch()
	return true
}

// writeNextChunk writes the next chunk of a streamed reply.
func (s *Session) list() State {
	l, from := s.listing, s.out.Len()
	for l.Left > 0 && s.out.Len()-from <= commands.PieceBytes {
		s.out.Begin() // the total size has already been checked
		if !l.Next() {
			break
		}
	}
	if l.Left > 0 && s.out.Len()-from > commands.PieceBytes {
		return Flush
	}
	s.listing = nil
	if err := l.End(); err != nil || l.Left > 0 {
		s.srv.opts.Logger.Error("client disconnected: failed to read the data for the rest of its reply", "client", s.info.ID, "missing", l.Left, "error", err)
		s.closing = true
	}
	s.batch[len(s.batch)-1].to = s.out.Len()
	s.finish()
	return s.after(Flush)
}

// abortStreamedReply discards the streamed reply in progress, if any.
func (s *Session) endListing() {
	if s.listing != nil {
		_ = s.listing.End() // no client is waiting for the error
		s.listing = nil
	}
}

// streamDeadline returns until when the driver may wait for a client that reads slowly. Zero means
// as long as the client makes progress.
func (s *Session) patience() time.Time {
	if s.listing != nil {
		return s.listing.Until
	}
	return time.Time{}
}
