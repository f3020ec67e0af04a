package writes

import (
	"testing"
	"testing/synctest"
	"time"

	"repld/wal"
)

// The phases of a frame are consecutive, whatever the order in which their ends are reported.
func TestPhases(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := NewPhases()
		want := make(map[string]time.Duration)
		for i := range 3 {
			last := wal.LSN(10 * (i + 1))
			p.ObserveFrame(wal.FrameTimes{Last: last, Queued: time.Millisecond, Encoded: 2 * time.Millisecond, Synced: 4 * time.Millisecond})
			want["queue"] += time.Millisecond
			want["encode"] += 2 * time.Millisecond
			want["fsync"] += 4 * time.Millisecond
		}
		time.Sleep(8 * time.Millisecond)
		p.ObserveCommitted(9) // not a whole frame
		p.ObserveCommitted(20)
		time.Sleep(16 * time.Millisecond)
		p.ObserveCommitted(30)
		p.ObserveApplied(20)
		want["replicate"] = (8 + 8 + 24) * time.Millisecond
		want["apply"] = (16 + 16) * time.Millisecond
		p.DropInflight() // the third frame's epoch ended
		p.ObserveApplied(30)
		if n := p.Stats()[phaseReply].Buckets.Total(); n != 0 {
			t.Errorf("nothing was answered, but %v replies are counted", n)
		}
		for _, s := range p.Stats() {
			if s.Sum.Round(time.Microsecond) != want[s.Name] {
				t.Errorf("%s took %v, want %v", s.Name, s.Sum, want[s.Name])
			}
		}
		s := p.Stats()[phaseEncode].Buckets
		if s.Quantile(0.5) < time.Millisecond || s.Quantile(0.99) > 4*time.Millisecond || s.Total() != 3 {
			t.Errorf("median and 99th percentile of three times 2 ms: %+v", s)
		}
	})
}
