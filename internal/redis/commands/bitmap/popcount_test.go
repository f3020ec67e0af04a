package bitmap

import (
	"math/bits"
	"math/rand/v2"
	"testing"
)

func TestOnesCountAtAnyLength(t *testing.T) {
	b := make([]byte, 140<<10)
	_, _ = rand.NewChaCha8([32]byte{}).Read(b)
	want := 0
	for n := range len(b) - 1 {
		if (n < 200 || n%1021 == 0) && onesCount(b[1:1+n]) != want {
			t.Fatalf("%d bytes: got %d, want %d", n, onesCount(b[1:1+n]), want)
		}
		want += bits.OnesCount8(b[1+n])
	}
}
