package server

import (
	"context"
	"slices"

	"repld/internal/redis/commands"
	"repld/internal/redis/ending"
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
	for _, e := range s.batch.entries[s.batch.next:] {
		if e.cmd != nil && (e.cmd.Full == "client|unpause" || e.cmd.Full == "client|pause") {
			return false
		}
	}
	return all || slices.ContainsFunc(s.batch.entries[s.batch.next:], s.waitsForWritePause)
}

// waitsForWritePause reports whether a command may change data or publish a message.
func (s *Session) waitsForWritePause(e batchEntry) bool {
	switch {
	case e.cmd == nil || !e.cmd.ArityOK(len(e.args)) || !s.identity.authed || e.cmd.Full == "script|load":
		return false
	case e.cmd.Name == "exec":
		return slices.ContainsFunc(s.tx.queued, func(q queuedCommand) bool {
			return s.waitsForWritePause(batchEntry{cmd: q.cmd, args: q.args})
		})
	}
	defer s.reads.close() // readOnlyVariant may open one
	return e.cmd.Has(commands.Write|commands.NoRetry) && s.readOnlyVariant(&e) == nil
}

// waitForPause returns when the pause is over or has changed, or the client has left. A forwarded
// request also stops waiting if it can go to another active.
func (s *Session) waitForPause() {
	if !s.isPaused() {
		return // it ended while the earlier replies were sent
	}
	_, ctx, end := s.blocker.beginWait(waitForResume)
	defer end()
	left, over := s.srv.paused.Remaining()
	ctx, cancel := context.WithTimeout(ctx, left)
	defer cancel()
	if s.relayed {
		retry := s.srv.retries.NewWaiter()
		defer retry.Done()
		for retry.Wait(ctx, causePausedLink{}, over) {
			if isClosed(over) || !s.srv.opts.Backend.Active() {
				break
			}
		}
	} else {
		select {
		case <-over:
		case <-ctx.Done():
		}
	}
	if s.presence.Left() {
		s.end.Record(ending.Abandoned)
	}
}
