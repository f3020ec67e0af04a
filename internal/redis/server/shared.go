package server

import (
	"context"
	"fmt"
	"time"

	"repld/internal/kv"
	"repld/internal/redis/backend"
	"repld/internal/redis/link"
	"repld/wal"
)

// A few parameters of CONFIG are the group's: whichever node is told, the active makes them part of the state, so that the next active has them as well.

// setting is the value of such a parameter, as far as this node knows.
func (s *Server) setting(name string) (value string, ok bool) {
	if s.opts.Setting == nil {
		return "", false
	}
	return s.opts.Setting(name)
}

// Opened is told that this node is about to become the active.
func (s *Server) Opened() { s.config.Adopt() }

// share has the active keep a parameter.
func (c *call) share(name, value string) error {
	s := c.s.srv
	switch {
	case c.Txn != nil: // a part of EXEC
		return c.Txn.KeepSetting(name, value)
	case c.ctx == nil:
		return nil
	}
	ctx, cancel := context.WithTimeout(c.ctx, s.opts.ForwardWait)
	defer cancel()
	if from := s.opts.Messages; from != nil && !from.Active() {
		return s.relay.Open(ctx, func(ctx context.Context, l *link.Link) error {
			_, err := l.Ask(ctx, s.opts.Limits, "config", "set", name, value)
			return err
		})
	}
	if c.status().Role != backend.RoleActive {
		return nil // there is nobody to ask
	}
	done := make(chan error, 1)
	s.opts.Backend.Submit(ctx, func(seq backend.Sequence) error {
		return seq.Record(time.Now(), func(t *kv.Txn) error {
			if !t.MayKeepScripts() { // a node could not read it: then it is this one's until its next start
				return nil
			}
			return t.KeepSetting(name, value)
		})
	}, func(_ wal.LSN, err error) { done <- err })
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return fmt.Errorf("%s was not committed in time: %w", name, context.Cause(ctx))
	}
}
