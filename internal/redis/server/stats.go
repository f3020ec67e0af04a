package server

import (
	"time"

	"repld/internal/redis/backend"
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
		Input: s.in.Buffered(), InputCap: s.in.Cap(), Queued: s.tx.bytes, OutputCap: s.out.Cap(), Replies: s.out.Len(),
		Watcher: s.tx.watcher, ReadOnly: s.readOnly,
	}
	for i := range s.batch {
		u.Args, u.Output = u.Args+s.batch[i].size, u.Replies
	}
	s.info.RecordUsage(&u)
}

// recordWait publishes what the current command is blocked on.
func (s *Session) recordWait(w *backend.Waiter, timeout time.Duration) {
	s.info.SetWait(info.Wait{Keys: w.Keys(), HasTimeout: timeout > 0, NeedsKey: s.call.Cmd.Name == "xreadgroup"})
	s.recordUsage()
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
