package writes

import (
	"context"

	"repld/internal/kv"
	"repld/internal/redis/backend"
)

var _ backend.Freezer = (*sequence)(nil)

// SetFrozen freezes or thaws the sequencer; see [backend.Freezer]. It is independent of
// [Sequencer.BlockClients]. [Sequencer.Stop] thaws it.
func (s *Sequencer) SetFrozen(frozen bool) {
	s.mu.Lock()
	s.mu.frozen = frozen
	var waited []*backend.Waiter
	if frozen {
		waited = s.mu.waits.Clear()
	}
	s.mu.Unlock()
	cancelWaits(waited)
}

// Frozen reports whether the sequencer is frozen.
func (s *Sequencer) Frozen() bool {
	s.lockFirst()
	defer s.mu.Unlock()
	return s.mu.frozen
}

// Freeze implements backend.Freezer.
func (b *sequence) Freeze() {
	b.s.mu.frozen = true
	b.canceled = append(b.canceled, b.s.mu.waits.Clear()...)
}

// checkFrozen refuses a record with effects that a frozen sequencer does not admit.
func (b *sequence) checkFrozen(t *kv.Txn) error {
	if b.s.mu.frozen && !t.AllowedWhileFrozen() {
		return backend.ErrFrozen
	}
	return nil
}

// clientRefusalLocked returns the error for the submission of a client, or nil.
func (s *Sequencer) clientRefusalLocked(ctx context.Context) error {
	if s.mu.kept == nil && s.mu.frozen && !backend.IsWithoutEffects(ctx) {
		return backend.ErrFrozen
	}
	return s.mu.kept
}

// cancelWaits ends blocked commands that have left the wait table. The lock must not be held.
func cancelWaits(waited []*backend.Waiter) {
	for _, w := range waited {
		w.Done(0, backend.ErrWaitCanceled)
	}
}
