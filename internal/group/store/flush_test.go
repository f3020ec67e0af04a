package store

import (
	"testing"

	"repld/wal"
)

func TestFlushIsDueAfterMuchLogOrWhenIdle(t *testing.T) {
	segments := []wal.SegmentInfo{
		{First: 1, Last: 64, Bytes: 64 << 20, Size: 64 << 20},
		{First: 65, Last: 96, Bytes: 32 << 20, Size: 64 << 20},
	}
	for _, c := range []struct {
		flushed, applied wal.LSN
		busy, idle       bool
	}{
		{flushed: 0, applied: 63},
		{flushed: 0, applied: 64, busy: true, idle: true},
		{flushed: 32, applied: 96, busy: true, idle: true},
		{flushed: 33, applied: 96, idle: true},
		{flushed: 64, applied: 65, idle: true},
		{flushed: 64, applied: 64},
		{flushed: 65, applied: 96},
	} {
		busy, idle := flushDue(segments, c.flushed, c.applied, false), flushDue(segments, c.flushed, c.applied, true)
		if busy != c.busy || idle != c.idle {
			t.Errorf("%+v: due under load %v, when idle %v", c, busy, idle)
		}
	}
}
