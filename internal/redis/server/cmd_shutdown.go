package server

import (
	"io"
	"net"
	"time"

	"repld/internal/redis/commands"
	"repld/internal/redis/ending"
	"repld/internal/redis/saves"
)

// cmdShutdown implements SHUTDOWN. As in Redis, a failed save prevents it. A member of a cluster
// cannot save without the others, so there that needs the option SAVE.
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
	case save && !force && c.s.srv.opts.Saves == nil:
		return c.Fail(noSaves)
	}
	if saver := c.s.srv.opts.Saves; saver != nil {
		mode := saves.SaveIfConfigured
		switch {
		case save:
			mode = saves.AlwaysSave
		case nosave:
			mode = saves.NeverSave
		}
		// The stop adds the writes that follow this save.
		if saver.SavesAtStop(mode) {
			required := !force && (save || c.s.srv.opts.Forward == nil)
			if err := saver.SaveBeforeStop(c.s.srv.ctx); err != nil && required {
				return c.Fail("ERR Errors trying to SHUTDOWN. Check logs. " +
					"The save has failed; SHUTDOWN NOSAVE loses no write.")
			}
		}
		saver.SetStopMode(mode)
		c.s.awaitStop(force)
	}
	c.s.srv.opts.Logger.Info("shutdown requested by a client", "client", c.s.info.ID, "addr", c.s.info.Addr)
	go c.s.srv.opts.OnShutdown()
	c.s.end.Record(ending.Quit)
	return nil
}

// shutdownClient has sent SHUTDOWN, and waits for the end of the stop.
type shutdownClient struct {
	net.Conn
	force bool // it has asked to ignore errors
}

// awaitStop leaves the connection open for [Server.AnswerShutdown], because a script uses the files
// of Redis once it is closed. The session ends, so the stop does not wait for it.
func (s *Session) awaitStop(force bool) {
	if s.keep == nil {
		return
	}
	client := shutdownClient{s.keep(), force}
	s.srv.mu.Lock()
	defer s.srv.mu.Unlock()
	s.srv.mu.shutdowns = append(s.srv.mu.shutdowns, client)
}

// AnswerShutdown closes the connections that have sent SHUTDOWN to a server with [Options.Saves].
// Call it with the result of the stop, because a close without an error means success.
func (s *Server) AnswerShutdown(result error) {
	s.mu.Lock()
	clients := s.mu.shutdowns
	s.mu.shutdowns = nil
	s.mu.Unlock()
	for _, c := range clients { // after an error, the client has left
		if result != nil && !c.force {
			_ = c.SetWriteDeadline(time.Now().Add(closeGrace))
			_, _ = io.WriteString(c, "-ERR the node has stopped with an error: "+
				commands.SingleLine(result.Error())+"\r\n")
		}
		_ = c.Close()
	}
}
