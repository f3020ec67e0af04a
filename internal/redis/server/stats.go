package server

import (
	"repld/internal/redis/commands"
	"repld/internal/redis/info"
)

// Stats returns the counters.
func (s *Server) Stats() info.Stats {
	s.mu.Lock()
	clients, blocked := len(s.mu.sessions), 0
	for _, session := range s.mu.sessions {
		if session.blocker.blocked() {
			blocked++
		}
	}
	s.mu.Unlock()
	return s.stats.Read(&s.shared, clients, blocked)
}

// clients returns the descriptions of all sessions, in no order.
func (s *Server) clients() []*info.Client {
	s.mu.Lock()
	defer s.mu.Unlock()
	list := make([]*info.Client, 0, len(s.mu.sessions))
	for _, session := range s.mu.sessions {
		list = append(list, &session.info)
	}
	return list
}

// recordUsage publishes what the session holds, for CLIENT LIST and INFO. It is called before the
// session waits for input or for a key, and before it describes itself.
func (s *Session) recordUsage() {
	u := info.Usage{
		Input: s.input.buffer.Buffered(), InputCap: s.input.buffer.Cap(), Queued: s.tx.bytes, OutputCap: s.out.Cap(), Replies: s.out.Len(),
		Watcher: s.tx.watcher, ReadOnly: s.readOnly,
	}
	for i := range s.batch.entries {
		u.Args, u.Output = u.Args+s.batch.entries[i].size, u.Replies
	}
	s.info.RecordUsage(&u)
}

// countRejected counts a command that was not executed.
func (s *Server) countRejected(c *commands.Command) {
	if c != nil {
		c.Stats.Rejected.Add(1)
	}
}

// countError reports whether the reply at offset from is an error, and counts it if so.
func (s *Session) countError(from int) bool {
	if !s.out.HasErrorAt(from) {
		return false
	}
	s.srv.stats.ErrorKinds.Add(s.out.Bytes()[from:])
	return true
}
