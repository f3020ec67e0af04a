package server

import "repld/internal/redis/commands"

const staleFilesError = "ERR repld does not update the files of Redis, so a copy of them has " +
	"old data. Every write is already on disk. For a backup, run redis-cli --rdb FILE"

// saveCommands returns SAVE, BGSAVE and LASTSAVE. They report no success while a backup job could
// go on to copy the files of a former Redis.
func saveCommands() []*commands.Command {
	all := commands.SaveCommands()
	for _, cmd := range all {
		succeed := cmd.Do
		cmd.Do = withSession(func(c *call) error {
			staleFiles := c.s.srv.opts.StaleFiles
			if staleFiles == nil {
				return succeed(&c.Call)
			}
			switch written, exist := staleFiles(); {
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
