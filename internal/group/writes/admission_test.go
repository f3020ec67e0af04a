package writes

import (
	"errors"
	"testing"

	"repld/internal/redis/backend"
)

// R22: a long write may take the lock between Ready and Submit.
func TestEventLoopNeverWaitsForTheLock(t *testing.T) {
	var s Sequencer
	s.mu.refusal = errors.New("closed")
	ctx := backend.OnLoop(t.Context())
	s.mu.Lock()
	if err := s.admitAndLock(ctx, fromClient); err != backend.ErrLockBusy || !s.heldLong.Load() {
		t.Errorf("while it is held: %v", err)
	}
	s.mu.Unlock()
	if err := s.admitAndLock(ctx, fromClient); err != s.mu.refusal || s.heldLong.Load() {
		t.Errorf("afterwards: %v", err)
	}
}
