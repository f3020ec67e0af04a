package server

import (
	"time"

	"repld/internal/redis/commands"
	"repld/internal/redis/conn"
	"repld/internal/redis/ending"
)

// beginStreamedReply makes l the rest of the current reply. Later commands wait until it is
// complete.
func (s *Session) beginStreamedReply(l *commands.StreamedArray) bool {
	if s.mode != modeView {
		return false // replies are being rewritten
	}
	if s.relayed {
		return false // an answer is sent as a whole, so the command must ask for all its memory
	}
	s.streamed = l
	s.pushes.holdAll()
	s.batch.deferRest()
	return true
}

// writeNextChunk writes the next chunk of a streamed reply.
func (s *Session) writeNextChunk() conn.State {
	l, from := s.streamed, s.out.Len()
	for l.Remaining > 0 && s.out.Len()-from <= commands.ChunkBytes {
		s.out.BeginReply() // the total size has already been checked
		if !l.WriteNext() {
			break
		}
	}
	if time.Now().After(l.Deadline) {
		s.memory.stall.addPushed(s.out.Len() - from)
	}
	if l.Remaining > 0 && s.out.Len()-from > commands.ChunkBytes {
		return conn.Flush
	}
	s.streamed = nil
	if err := l.End(); err != nil || l.Remaining > 0 {
		s.srv.opts.Logger.Error("client disconnected: failed to read the data for the rest of its reply", "client", s.info.ID, "missing", l.Remaining, "error", err)
		s.end.Record(ending.Unanswered)
	}
	s.batch.entries[len(s.batch.entries)-1].to = s.out.Len()
	s.finishBatch()
	return conn.Flush
}

// abortStreamedReply discards the streamed reply in progress, if any.
func (s *Session) abortStreamedReply() {
	if s.streamed != nil {
		_ = s.streamed.End() // no client is waiting for the error
		s.streamed = nil
	}
}
