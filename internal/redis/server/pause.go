package server

import (
	"context"
	"time"

	"repld/internal/redis/commands"
)

func cmdClientPause(c *call) error { return c.s.srv.paused.Begin(&c.Call) }

func cmdClientUnpause(c *call) error {
	c.s.srv.paused.End()
	c.W.OK()
	return nil
}

// isPaused reports whether the batch must wait for a CLIENT PAUSE to end. A batch that ends or
// changes the pause does not wait.
func (s *Session) isPaused() bool {
	on, all := s.srv.paused.Paused()
	if !on {
		return false
	}
	for i := range s.batch[s.next:] {
		cmd := s.batch[s.next+i].cmd
		if cmd != nil && (cmd.Full == "client|unpause" || cmd.Full == "client|pause") {
			return false
		}
	}
	if all || s.needsSequencer {
		return true
	}
	for i := range s.batch[s.next:] {
		if cmd := s.batch[s.next+i].cmd; cmd != nil && cmd.Has(commands.Write|commands.NoRetry) {
			return true
		}
	}
	return false
}

// waitForPause returns when the pause is over, or has changed.
func (s *Session) waitForPause(ctx context.Context) {
	left, over := s.srv.paused.Remaining()
	t := time.NewTimer(max(left, 0))
	defer t.Stop()
	select {
	case <-t.C:
	case <-over:
	case <-ctx.Done():
	case <-s.info.CloseCtx.Done():
		s.closing = true
	}
}
