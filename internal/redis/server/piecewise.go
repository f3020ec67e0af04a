package server

import (
	"time"

	"repld/internal/redis/commands"
)

// GoOn implements host. What stands behind the command waits for the end of its reply.
func (s *Session) GoOn(l *commands.Listing) bool {
	if s.mode != modeView {
		return false // replies are being rewritten
	}
	s.listing = l
	s.listening.holdAll()
	s.endBatch()
	return true
}

// list writes the next piece of a listing.
func (s *Session) list() State {
	l, from := s.listing, s.out.Len()
	for l.Left > 0 && s.out.Len()-from <= commands.PieceBytes {
		s.out.Begin() // it was found to be short enough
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

// endListing gives up the reply in progress.
func (s *Session) endListing() {
	if s.listing != nil {
		_ = s.listing.End() // nobody to tell
		s.listing = nil
	}
}

// patience is until when the client may be waited for, if it takes its replies slowly; zero: as long as it takes any.
func (s *Session) patience() time.Time {
	if s.listing != nil {
		return s.listing.Until
	}
	return time.Time{}
}
