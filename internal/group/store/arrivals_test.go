package store

import (
	"testing"
	"testing/synctest"
	"time"

	"repld/wal"
)

// R12, R19: a lagged standby applies a frame when it is as old as the delay, even if its timestamp
// is a day ahead, and never earlier.
// Faults: C1
func TestApplyDelayWithFastClock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const delay = 20 * time.Second
		log, st := logAndState(t)
		write := func(ahead time.Duration) {
			t.Helper()
			store, err := st.Acquire()
			if err != nil {
				t.Fatal(err)
			}
			defer st.Release()
			x := store.NewEvaluator().Begin(time.Now())
			if err := x.Set([]byte("key"), []byte{1}, 0); err != nil {
				t.Fatal(err)
			}
			w, err := log.NewWriter(wal.WriterOptions{Epoch: 1, Now: func() time.Time { return time.Now().Add(ahead) }})
			if err != nil {
				t.Fatal(err)
			}
			if _, err := w.Append(x.RecordKind(), x.Effects()); err != nil {
				t.Fatal(err)
			}
			if err := w.Close(); err != nil {
				t.Fatal(err)
			}
		}
		var skew time.Duration // of the standby
		a := newApplier(log, st, delay, func() time.Time { return time.Now().Add(skew) })
		a.limit, a.afterApply, a.beforeApply = func() wal.LSN { return log.End().LSN }, func(wal.Position, []*wal.Frame) {}, func(wal.Position, []*wal.Frame) {}
		defer a.closeReader()
		applied := func(want wal.LSN) {
			t.Helper()
			for {
				n, wait, err := a.applyOnce(nil)
				if err != nil {
					t.Fatal(err)
				}
				if n == 0 {
					if wait <= 0 && want < log.End().LSN {
						t.Error("it does not look again by itself")
					}
					break
				}
			}
			if got := st.Applied().LSN; got != want {
				t.Errorf("applied up to %d, want %d", got, want)
			}
		}
		write(24 * time.Hour)
		applied(0)
		time.Sleep(delay / 2)
		write(24 * time.Hour)
		applied(0)
		time.Sleep(delay/2 + a.arrivals.interval)
		applied(1)
		time.Sleep(delay / 2)
		applied(2)
		write(24 * time.Hour)
		// The clock was corrected. Earlier frames are older than this one, even though no sample
		// was taken since.
		write(0)
		time.Sleep(delay)
		applied(4)
		// The correction of the standby's own clock does not shorten the delay.
		skew = -time.Hour
		write(0)
		applied(4)
		skew = 0
		applied(4)
		time.Sleep(delay)
		applied(5)
	})
}
