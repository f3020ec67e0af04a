package server

import (
	"context"

	"repld/internal/redis/backend"
	"repld/internal/redis/commands"
)

// call is the execution context of a command that concerns the session, the server or the group.
type call struct {
	commands.Call
	s   *Session
	ctx context.Context // set for commands.Blocking commands outside EXEC

	statusValid bool
	statusCache backend.Status
	// A command of this session has needed the status under the sequencer lock.
	prefetchStatus bool
}

// withSession adapts a handler that needs the session for use in the command table.
func withSession(do func(*call) error) func(*commands.Call) error {
	return func(c *commands.Call) error {
		s := sessionOf(c)
		if c == &s.call.Call {
			return do(&s.call)
		}
		return do(&call{Call: *c, s: s}) // called from a script
	}
}

// groupStatus returns the group's status, which is fetched once per batch.
func (c *call) groupStatus() *backend.Status {
	c = &c.s.call // a script has a call of its own
	if !c.statusValid {
		c.statusCache = c.s.srv.opts.Backend.Status()
		c.statusValid = true
	}
	return &c.statusCache
}

// requireStatus is called before groupStatus where nothing has announced that the status is needed.
// The status must not be fetched under the sequencer lock, so the command is restarted instead, and
// the session fetches it before each submission from now on.
func (s *Session) requireStatus() error {
	if s.submission.seq == nil || s.call.statusValid {
		return nil
	}
	s.call.prefetchStatus = true
	return commands.ErrOverrun
}

// InvalidateStatus drops the cached status, because it may have changed.
func (c *call) InvalidateStatus() { c.statusValid = false }
