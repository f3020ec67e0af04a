package server

import (
	"time"

	"repld/internal/redis/commands"
)

const staleFilesError = "ERR repld does not update the files of Redis, so a copy of them has " +
	"old data. Every write is already on disk. For a backup, run redis-cli --rdb FILE"

// saveCommands returns SAVE, BGSAVE and LASTSAVE. They report no success while a backup job could
// go on to copy the files of a former Redis.
func saveCommands() []*commands.Command {
	all := commands.SaveCommands()
	for _, cmd := range all {
		succeed := cmd.Do
		cmd.Do = withSession(func(c *call) error {
			switch written, exist := c.s.srv.staleFiles(); {
			case !exist:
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

// staleFiles returns when a former Redis wrote its files, if they still exist.
func (s *Server) staleFiles() (written time.Time, exist bool) {
	if s.opts.StaleFiles == nil {
		return time.Time{}, false
	}
	return s.opts.StaleFiles()
}
