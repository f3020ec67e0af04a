package resp

import (
	"bytes"
	"fmt"
	"testing"

	"repld/internal/base/chunkpool"
)

func TestGrowingWriterLeavesAnExposedBufferAlone(t *testing.T) {
	w := NewWriter(1 << 20)
	w.SetGate(func(int) bool { return true })
	w.OK()
	held := w.Bytes()
	w.Raw(make([]byte, cap(held)))
	for range 8 {
		clear(chunkpool.Get(cap(held))[:len(held)])
	}
	if string(held) != "+OK\r\n" || !bytes.HasPrefix(w.Bytes(), held) {
		t.Fatalf("the reply has become %q", held)
	}
}

func TestIntegersOfEveryLengthAreWritten(t *testing.T) {
	for n := int64(-11); n < 1100; n++ {
		w := NewWriter(100)
		w.Int(n)
		if got := string(w.Bytes()); got != fmt.Sprintf(":%d\r\n", n) {
			t.Fatalf("%d is written as %q", n, got)
		}
	}
}
