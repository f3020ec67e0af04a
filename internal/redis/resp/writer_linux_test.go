package resp

import (
	"bytes"
	"testing"

	"repld/internal/base/largevalue"
)

// R29: a reply that grows to its limit takes that much memory, and not that of all its buffers.
func TestGrowingReplyReleasesItsFormerBuffers(t *testing.T) {
	const limit = 4 * largevalue.Threshold
	w := NewWriter(limit)
	w.SetGate(func(int) bool { return true })
	piece := bytes.Repeat([]byte{1}, 100_000)
	resident := 0 // a released page reads as zeros
	for !w.Overflow() {
		old := w.buf
		w.Raw(piece)
		if w.Cap() != cap(old) && len(old) >= largevalue.Threshold {
			resident += bytes.Count(old, piece[:1])
		}
	}
	if resident > limit/4 || w.Cap() > limit+largeSlack {
		t.Errorf("a buffer of %d bytes, and %d in former ones", w.Cap(), resident)
	}
	if bytes.Count(w.Bytes(), piece[:1]) != w.Len() {
		t.Error("the reply has lost bytes")
	}
}
