package writes

import (
	"context"
	"time"

	"repld/internal/base/sleep"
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
		sleep.AtMost(ctx, d, nil)
	}
}

// lockFirst locks s.mu ahead of the submissions that wait for it. A job has one record in flight,
// so it would otherwise get a smaller share of the time the more clients there are.
func (s *Sequencer) lockFirst() {
	s.overtaking.Lock()
	defer s.overtaking.Unlock()
	s.overtaken.Store(true)
	s.mu.Lock()
	s.overtaken.Store(false)
}

// lockInTurn locks s.mu, but lets a caller of lockFirst go ahead.
func (s *Sequencer) lockInTurn() {
	for s.mu.Lock(); s.overtaken.Load(); s.mu.Lock() {
		s.mu.Unlock()
		s.overtaking.RLock()
		//lint:ignore SA2001 it only waits for lockFirst
		s.overtaking.RUnlock()
	}
}

// Inspect calls fn under the lock, and returns false instead if writes are not admitted. fn must
// not read rows.
func (s *Sequencer) Inspect(fn func(*kv.Evaluator)) bool {
	s.lockFirst()
	defer s.mu.Unlock()
	if s.mu.gate == gateOpen {
		fn(s.mu.overlay)
	}
	return s.mu.gate == gateOpen
}
