//go:build integration

package server

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// With ~ a stream keeps at least as many entries as asked for, and a bounded number more.
func TestApproximateTrim(t *testing.T) {
	_, path := startServer(t, Options{Backend: newFake(t)})
	c := dial(t, path)
	for keep, most := range map[int]int{5: 5, 200: 219, 1500: 1599} {
		var lengths []int
		for range keep + 250 {
			c.do(fmt.Sprintf("XADD s%d MAXLEN ~ %d * f v", keep, keep))
			n, _ := strconv.Atoi(strings.TrimPrefix(c.do(fmt.Sprintf("XLEN s%d", keep)), ":"))
			lengths = append(lengths, n)
		}
		if low, high := slices.Min(lengths[keep:]), slices.Max(lengths); low != keep || high != most {
			t.Errorf("MAXLEN ~ %d: from %d to %d entries, want up to %d", keep, low, high, most)
		}
	}
}
