package server

import (
	"time"

	"repld/internal/redis/commands"
)

// maxClockAge is how old the time that a command sees may be. Within it, the commands of a batch
// share one reading of the clocks.
const maxClockAge = time.Millisecond

// commandClock gives commands their time and measures their duration. Reading a clock costs as much
// as a small command, so each command reads only the monotonic clock, and only once.
type commandClock struct {
	srv  *Server
	call *commands.Call // receives each reading

	now  time.Time
	wall time.Time // now as the agreed time, which decides expiry

	// Since the server's start.
	readAt time.Duration // now
	mark   time.Duration // the end of the previous command
}

// read sets the time for the following commands.
func (c *commandClock) read() {
	c.now = time.Now()
	c.mark = c.now.Sub(c.srv.started)
	c.readAt = c.mark
	c.wall = c.srv.opts.AgreedTime(c.now)
	c.call.Now, c.call.NowMs = c.now, c.wall.UnixMilli()
}

// endCommand returns the duration of the command that has just run, and whether the time has become
// too old and was read again.
func (c *commandClock) endCommand() (took time.Duration, reread bool) {
	end := time.Since(c.srv.started)
	took, c.mark = end-c.mark, end
	if reread = end-c.readAt >= maxClockAge; reread {
		c.read()
	}
	return took, reread
}

// excludeWait keeps the time until now out of the duration of the current command.
func (c *commandClock) excludeWait() { c.mark = time.Since(c.srv.started) }

// elapsed returns for how long the current command has run.
func (c *commandClock) elapsed() time.Duration { return time.Since(c.srv.started) - c.mark }
