package wal

import (
	"errors"
	"testing"
)

// Batches are flushed in order when they reach a limit, and an error from Take is returned
// immediately.
func TestBatches(t *testing.T) {
	var sizes []int
	refused := errors.New("refused")
	b := Batches{MaxBytes: 100, MaxFrames: 4, Take: func(frames []*Frame) error {
		sizes = append(sizes, len(frames))
		if len(sizes) == 4 {
			return refused
		}
		return nil
	}}
	for _, raw := range []uint32{60, 60, 1, 1, 1, 1, 5} {
		if err := b.Add(&Frame{Header: Header{Raw: raw}}); err != nil {
			t.Fatal(err)
		}
	}
	if err := errors.Join(b.Flush(), b.Flush()); err != nil {
		t.Fatal(err)
	}
	if len(sizes) != 3 || sizes[0] != 2 || sizes[1] != 4 || sizes[2] != 1 {
		t.Errorf("batches of %v frames, want 2, 4 and 1", sizes)
	}
	if err := b.Add(&Frame{Header: Header{Raw: 100}}); !errors.Is(err, refused) {
		t.Errorf("what was refused: %v", err)
	}
	if err := b.Flush(); err != nil {
		t.Errorf("nothing is left: %v", err)
	}
}
