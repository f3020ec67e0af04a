package server

import (
	"repld/internal/redis/commands"
	"repld/internal/redis/saves"
)

// cmdShutdown implements SHUTDOWN. A clean stop loses no data, so only SAVE lets a failed save
// prevent it.
func cmdShutdown(c *call) error {
	var save, nosave, force, abort bool
	for i := 1; i < len(c.Args); i++ {
		switch c.LowerArg(i) {
		case "save":
			save = true
		case "nosave":
			nosave = true
		case "force":
			force = true
		case "now":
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
	if saver := c.s.srv.opts.Saves; saver != nil {
		mode := saves.SaveIfConfigured
		switch {
		case save:
			mode = saves.AlwaysSave
		case nosave:
			mode = saves.NeverSave
		}
		// A script copies the file once the connection is closed. The stop adds later writes.
		if saver.SavesAtStop(mode) {
			if err := saver.Save(c.s.srv.ctx); err != nil && save && !force {
				return c.Fail("ERR Errors trying to SHUTDOWN. Check logs.")
			}
		}
		saver.SetStopMode(mode)
	}
	c.s.srv.opts.Logger.Info("shutdown requested by a client", "client", c.s.info.ID, "addr", c.s.info.Addr)
	go c.s.srv.opts.OnShutdown()
	c.s.closing = true
	return nil
}
