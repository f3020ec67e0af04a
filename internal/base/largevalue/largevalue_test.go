package largevalue

import (
	"bytes"
	"testing"
)

// Append gives the same result for large and small slices, and appending a few more bytes does not
// copy again.
func TestAppend(t *testing.T) {
	b := make([]byte, 2*Threshold+7)
	for i := range b {
		b[i] = byte(i * i >> 3)
	}
	want := append([]byte("head"), b...)
	got := Append([]byte("head"), b)
	if !bytes.Equal(got, want) {
		t.Fatal("not what append makes")
	}
	if more := append(got, "tail"...); &more[0] != &got[0] {
		t.Error("four bytes more have copied all")
	}
	if moved := Append(got[:0], got[4:]); !bytes.Equal(moved, b) || &moved[0] != &got[0] {
		t.Error("bytes are not moved within their own memory")
	}
	if small := Append([]byte("a"), []byte("b")); string(small) != "ab" {
		t.Errorf("%q", small)
	}
}

// A large value of any size leaves half of the queue's capacity to others.
func TestQueueCost(t *testing.T) {
	if a, b, c := QueueCost(100, 10), QueueCost(Threshold, 100*Threshold), QueueCost(100*Threshold, 64<<20); a != 100 || b != Threshold || c != 32<<20 {
		t.Error(a, b, c)
	}
}
