package server

import (
	"context"

	"repld/internal/redis/backend"
	"repld/internal/redis/commands"
)

// call is the execution of one of the commands that are about the session, the server or the group.
type call struct {
	commands.Call
	s   *Session
	ctx context.Context // for fBlocking commands outside EXEC

	statusValid bool
	statusCache backend.Status
}

// own makes a row of the table of a command that needs the session.
func own(do func(*call) error) func(*commands.Call) error {
	return func(c *commands.Call) error {
		s := c.Host.(*Session)
		if c == &s.call.Call {
			return do(&s.call)
		}
		return do(&call{Call: *c, s: s}) // a script asks
	}
}

// status is the group's picture, asked for once a batch.
func (c *call) status() *backend.Status {
	if !c.statusValid {
		c.statusCache = c.s.srv.opts.Backend.Status()
		c.statusValid = true
	}
	return &c.statusCache
}

// StatusOver forgets the group's picture: it may be another one by now.
func (c *call) StatusOver() { c.statusValid = false }

// Refuses implements commands.Host.
func (s *Session) Refuses(cmd *commands.Command, args [][]byte) string {
	if s.user == nil {
		return ""
	}
	return s.user.Refuses(s.srv.home.Table, cmd, args)
}
