package store

import (
	"testing"
	"time"

	"repld/wal"
)

// The replay time is estimated from both records and bytes, because large values take longer than
// small ones.
func TestReplayTime(t *testing.T) {
	t.Parallel()
	segments := []wal.SegmentInfo{{First: 1, Last: 100, Bytes: 1000}, {First: 101, Last: 200, Bytes: 100_000}, {First: 201, Last: 200}}
	for _, x := range []struct {
		from, to wal.LSN
		want     int64
	}{{0, 200, 101_000}, {50, 100, 500}, {100, 200, 100_000}, {150, 200, 50_000}, {50, 150, 50_500}, {100, 300, 200_000}, {200, 200, 0}} {
		if got := logBytes(segments, x.from, x.to); got != x.want {
			t.Errorf("log behind %d up to %d: %d bytes, want %d", x.from, x.to, got, x.want)
		}
	}
	a := new(Applier)
	if small, large := a.estimateApplyTime(24_000, 2<<20), a.estimateApplyTime(24_000, 384<<20); large < 20*small {
		t.Errorf("24,000 small records take %s, large ones %s", small, large)
	}
	a.recordSample(600_000, 0, 6*time.Second) // a third as fast as assumed
	if got := a.estimateApplyTime(300_000, 128<<20); got != 6*time.Second {
		t.Errorf("a slow machine needs %s, want 6s", got)
	}
}
