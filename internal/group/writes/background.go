package writes

import (
	"context"
	"time"

	"repld/internal/kv"
)

// Usage implements background.Sequencer.
func (s *Sequencer) Usage() (clientSubmissions uint64, held time.Duration) {
	return s.clientSubmissions.Load(), time.Duration(s.internalTime.Load())
}

// DelayClients implements background.Sequencer.
func (s *Sequencer) DelayClients(d time.Duration) { s.clientDelay.Store(int64(d)) }

// ClientDelay returns the value of the last call of DelayClients.
func (s *Sequencer) ClientDelay() time.Duration { return time.Duration(s.clientDelay.Load()) }

// delayClient waits for ClientDelay, or until ctx ends.
func (s *Sequencer) delayClient(ctx context.Context) {
	if d := s.ClientDelay(); d > 0 {
		select {
		case <-time.After(d):
		case <-ctx.Done():
		}
	}
}

// Inspect calls fn under the lock, and returns false instead if writes are not admitted. fn must
// not read rows.
func (s *Sequencer) Inspect(fn func(*kv.Sequencer)) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.mu.gate == gateOpen {
		fn(s.mu.overlay)
	}
	return s.mu.gate == gateOpen
}
