package writebehind

import (
	"errors"
	"io"
	"slices"
	"testing"
)

func TestWritesInOrderUntilFirstError(t *testing.T) {
	var b Buffers[int]
	var written []int
	write := func(n *int) error {
		if written = append(written, *n); *n == 2 {
			return io.ErrShortWrite
		}
		return nil
	}
	for b.Current = range 5 {
		_ = b.Swap(write)
	}
	err := b.Flush(write)
	if !errors.Is(err, io.ErrShortWrite) || !slices.Equal(written, []int{0, 1, 2}) {
		t.Errorf("wrote %v: %v", written, err)
	}
}
