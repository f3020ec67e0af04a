package server

import (
	"time"

	"repld/internal/redis/commands"
)

// StreamReply implements commands.Host. Later commands wait until the streamed reply is complete.
func (s *Session) StreamReply(l *commands.StreamedArray) bool {
	if s.mode != modeView {
		return false // replies are being rewritten
	}
	s.streamed = l
	s.pushes.holdAll()
	s.deferRestOfBatch()
	return true
}

// writeNextChunk writes the next chunk of a streamed reply.
func (s *Session) writeNextChunk() State {
	l, from := s.streamed, s.out.Len()
	for l.Remaining > 0 && s.out.Len()-from <= commands.ChunkBytes {
		s.out.BeginReply() // the total size has already been checked
		if !l.WriteNext() {
			break
		}
	}
	if l.Remaining > 0 && s.out.Len()-from > commands.ChunkBytes {
		return Flush
	}
	s.streamed = nil
	if err := l.End(); err != nil || l.Remaining > 0 {
		s.srv.opts.Logger.Error("client disconnected: failed to read the data for the rest of its reply", "client", s.info.ID, "missing", l.Remaining, "error", err)
		s.closing = true
	}
	s.batch[len(s.batch)-1].to = s.out.Len()
	s.finishBatch()
	return s.stateOrClosing(Flush)
}

// abortStreamedReply discards the streamed reply in progress, if any.
func (s *Session) abortStreamedReply() {
	if s.streamed != nil {
		_ = s.streamed.End() // no client is waiting for the error
		s.streamed = nil
	}
}

// streamDeadline returns until when the driver may wait for a client that reads slowly. Zero means
// as long as the client makes progress.
func (s *Session) streamDeadline() time.Time {
	if s.streamed != nil {
		return s.streamed.Deadline
	}
	return time.Time{}
}
