package server

import (
	"context"
	"errors"
	"time"

	"repld/internal/base/sleep"
	"repld/internal/redis/hotkeys"
)

// ErrCountingKeys is the error of [Server.CountKeys] while another call runs.
var ErrCountingKeys = errors.New("the keys are already being counted")

// CountKeys counts the accesses of all clients to keys for the time d.
func (s *Server) CountKeys(ctx context.Context, d time.Duration) (*hotkeys.Counter, error) {
	counter := hotkeys.New()
	if !s.shared.HotKeys.CompareAndSwap(nil, counter) {
		return nil, ErrCountingKeys
	}
	defer s.shared.HotKeys.Store(nil)
	s.monitors.count.Add(1)
	defer s.monitors.count.Add(-1)
	return counter, sleep.For(ctx, d)
}
