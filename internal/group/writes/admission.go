package writes

import (
	"context"
	"runtime"
	"time"

	"repld/internal/redis/resp"
)

// admit returns with s.turn locked and the gate open, or with an error and s.turn unlocked.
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

// Ready reports whether admit would not wait now.
func (s *Sequencer) Ready() bool {
	if w := s.writer.Load(); w != nil && w.Full() {
		return false
	}
	if !s.turn.TryLock() && !s.lockSoon() {
		return false // a script, perhaps
	}
	defer s.turn.Unlock()
	return s.turn.gate == gateClosed || s.turn.gate == gateOpen && s.answers.hasRoom()
}

// lockSoon locks s.turn unless another evaluation keeps it for longer than most take: whoever serves many connections must not stand still for that.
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

// longTurn is longer than evaluations take but for scripts and very large commands.
const longTurn = time.Millisecond

// awaitRoom waits until less is in flight: records that are in the log and not committed cannot be trimmed from it nor dropped from the overlay, so they must
// not pile up while no standby acks (R12). An error refuses the submission, of which nothing is written.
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
