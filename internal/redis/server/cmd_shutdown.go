package server

import "repld/internal/redis/commands"

// cmdShutdown implements SHUTDOWN. It accepts the Redis options but ignores them, because a clean
// stop never loses data.
func cmdShutdown(c *call) error {
	var save, nosave, abort bool
	for i := 1; i < len(c.Args); i++ {
		switch c.LowerArg(i) {
		case "save":
			save = true
		case "nosave":
			nosave = true
		case "now", "force":
		case "abort":
			abort = true
		default:
			return c.Fail(commands.SyntaxError)
		}
	}
	switch {
	case save && nosave || abort && len(c.Args) > 2:
		return c.Fail(commands.SyntaxError)
	case abort:
		return c.Fail("ERR No shutdown in progress.")
	case c.s.srv.opts.OnShutdown == nil:
		return c.Fail("ERR SHUTDOWN is disabled here: stop the service instead")
	}
	c.s.srv.opts.Logger.Info("shutdown requested by a client", "client", c.s.info.ID, "addr", c.s.info.Addr)
	go c.s.srv.opts.OnShutdown()
	c.s.closing = true
	return nil
}
