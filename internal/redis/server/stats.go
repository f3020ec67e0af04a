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
		if session.blocked() {
			blocked++
		}
	}
	s.mu.Unlock()
	return s.stats.Read(&s.shared, clients, blocked)
}

// countRejected counts a command that was not executed.
func (s *Server) countRejected(c *commands.Command) {
	if c != nil {
		c.Stats.Rejected.Add(1)
	}
}

// countError reports whether the reply at offset from is an error, and counts it if so.
func (s *Session) countError(from int) bool {
	if s.out.Len() == from || s.out.Bytes()[from] != '-' {
		return false
	}
	s.srv.stats.ErrorKinds.Add(s.out.Bytes()[from:])
	return true
}
