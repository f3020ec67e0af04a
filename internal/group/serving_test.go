package group

import (
	"testing"
	"testing/synctest"
	"time"

	"repld/wal"
)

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
