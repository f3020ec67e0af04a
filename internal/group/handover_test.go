package group

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"repld/failover"
	"repld/wal"
)

// A preparation counts once, in the epoch in which it was made, and not for long.
func TestPreparationExpires(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var h handover
		prepare := func() {
			h.seen, h.epoch, h.before = new(failover.SurveyDone), 7, time.Now().Add(prepareKeeps)
		}
		prepare()
		if h.take(7) == nil || h.take(7) != nil {
			t.Error("a preparation does not count once")
		}
		prepare()
		if h.take(8) != nil || h.take(7) != nil {
			t.Error("a preparation counts in another epoch")
		}
		prepare()
		ctx, cancel := context.WithTimeout(t.Context(), prepareKeeps)
		defer cancel()
		<-ctx.Done()
		if h.take(7) != nil {
			t.Error("a preparation counts too long")
		}
	})
}

// A standby waits for the candidate that it granted the epoch, until the epoch begins, something else does, or its time is over (R12).
func TestServingAwaited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, begins := range []wal.Epoch{0, 4, 5} {
			var s serving
			began := time.Now()
			done := make(chan struct{})
			go func() {
				s.await(4, time.Second)
				close(done)
			}()
			synctest.Wait()
			if begins > 0 {
				s.set(begins)
				synctest.Wait()
			}
			<-done
			if waited := time.Since(began); (waited == time.Second) != (begins == 0) {
				t.Errorf("waited %v, epoch %d began", waited, begins)
			}
			s.set(4)
			s.await(4, time.Hour) // at once
			if time.Since(began) > time.Second {
				t.Error("waits for what is there")
			}
		}
	})
}
