package server

import (
	"time"

	"repld/internal/redis/commands"
)

const staleFilesError = "ERR repld does not update the files of Redis, so a copy of them has " +
	"old data. Every write is already on disk. For a backup, run redis-cli --rdb FILE"

// saveCommands returns [commands.SaveCommands]. They report no success while a backup job could
// go on to copy the files of a former Redis.
func saveCommands() []*commands.Command {
	all := commands.SaveCommands()
	for _, cmd := range all {
		succeed := cmd.Do
		cmd.Do = withSession(func(c *call) error {
			switch written := c.s.srv.checkStaleFiles(); {
			case written == nil:
				return succeed(&c.Call)
			case cmd.Name == "lastsave":
				c.W.Int(written.Unix())
				return nil
			}
			return c.Fail(staleFilesError)
		})
	}
	return all
}

// checkStaleFiles returns when a former Redis wrote its files, or nil if there are none. It keeps
// the result for INFO, which must not wait for the disk.
func (s *Server) checkStaleFiles() (since *time.Time) {
	if s.opts.StaleFiles == nil {
		return nil
	}
	if written, exist := s.opts.StaleFiles(); exist {
		since = &written
	}
	s.staleSince.Store(since)
	return since
}
