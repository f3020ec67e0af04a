package group

import (
	"testing"
	"testing/synctest"
	"time"

	"repld/wal"
)

// A standby waits for the candidate that it granted the epoch to, until that epoch starts, the
// epoch changes otherwise, or the wait times out (R12).
func TestAwaitServingEpoch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, begins := range []wal.Epoch{0, 4, 5} {
			var s servingEpoch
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
			s.await(4, time.Hour) // returns immediately
			if time.Since(began) > time.Second {
				t.Error("waits for what is there")
			}
		}
	})
}
