package group

import (
	"testing"

	"repld/wal"
)

// The estimate for max_loss depends neither on preallocation nor on how much log a purge has left.
func TestMeanRecordBytesOfAShortLog(t *testing.T) {
	segments := []wal.SegmentInfo{{First: 101, Last: 102, Bytes: 400, Size: 64 << 20}}
	for appended, want := range map[wal.Stats]float64{{}: 200, {Records: 100, Bytes: 500_000}: 5000} {
		if got := meanRecordBytes(segments, appended); got != want {
			t.Errorf("after %+v: %v, want %v", appended, got, want)
		}
	}
}
