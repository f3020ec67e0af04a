package writes

import (
	"context"
	"runtime"
	"time"

	"repld/internal/redis/resp"
)

// admit returns with s.mu locked and the gate open, or with an error and s.mu unlocked.
func (s *Sequencer) admit(ctx context.Context) error {
	for {
		if w := s.writer.Load(); w != nil {
			if err := w.Admit(ctx); err != nil {
				return notAdmitted(ctx, err)
			}
		}
		s.turn.Lock()
		if s.turn.gate == gateOpen && s.answers.hasRoom() {
			return nil
		}
		if s.turn.gate == gateOpen {
			s.turn.Unlock()
			if err := s.awaitRoom(ctx); err != nil {
				return err
			}
			continue
		}
		refusal, resumed, paused := s.turn.refusal, s.turn.resumed, s.turn.gate == gatePaused
		s.turn.Unlock()
		if !paused {
			return refusal
		}
		select {
		case <-resumed:
		case <-ctx.Done():
			return resp.Errorf("TRYAGAIN", "writes are paused for a switchover, nothing was written: %v", context.Cause(ctx))
		}
	}
}

// Ready reports whether admit would return without blocking.
func (s *Sequencer) Ready() bool {
	if w := s.writer.Load(); w != nil && w.Full() {
		return false
	}
	if !s.turn.TryLock() && !s.lockSoon() {
		return false // probably held by a script
	}
	defer s.turn.Unlock()
	return s.turn.gate == gateClosed || s.turn.gate == gateOpen && s.answers.hasRoom()
}

// spinLock tries to lock s.mu for up to maxSpin. An event loop that serves many connections must
// not block behind a long evaluation.
func (s *Sequencer) lockSoon() bool {
	began := time.Now()
	for !s.turn.TryLock() {
		if time.Since(began) > longTurn {
			return false
		}
		runtime.Gosched()
	}
	return true
}

// maxSpin is longer than any evaluation except scripts and very large commands.
const longTurn = time.Millisecond

// awaitCapacity waits until the bytes in flight fall to the limit. Uncommitted records can be
// neither trimmed from the log nor dropped from the overlay, so they must not accumulate while no
// standby acknowledges (R12). An error rejects the submission before anything is written.
func (s *Sequencer) awaitRoom(ctx context.Context) error {
	room, bytes := s.answers.room(), s.Uncommitted()
	late := time.NewTimer(s.wait)
	defer late.Stop()
	select {
	case <-room:
		return nil
	case <-late.C:
	case <-ctx.Done():
	}
	return resp.Errorf("NOREPLICAS", "Not enough good replicas to write. (%d bytes of earlier writes are not committed yet; nothing was written)", bytes)
}

func notAdmitted(ctx context.Context, err error) error {
	if ctx.Err() != nil {
		return resp.Errorf("TRYAGAIN", "the log's queue is full, nothing was written: %v", context.Cause(ctx))
	}
	return resp.Errorf("MASTERDOWN", "the log is not accepting writes: %v", err)
}
