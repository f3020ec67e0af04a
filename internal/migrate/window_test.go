package migrate

import (
	"testing"
	"testing/synctest"
)

// R29: an import of large elements keeps fewer records in memory.
func TestWindowLimitsRecordsAndBytes(t *testing.T) {
	for size, want := range map[int]int64{100: maxInFlight, 3 << 20: 2, 50 << 20: 1} {
		synctest.Test(t, func(t *testing.T) {
			w := newWindow()
			go func() {
				for w.enter(t.Context()) == nil {
					w.grow(size)
				}
			}()
			for range 3 {
				synctest.Wait()
				if got := w.records.Load(); got != want {
					t.Errorf("%d records of %d bytes are in flight, want %d", got, size, want)
				}
				w.leave(size)
			}
		})
	}
}
