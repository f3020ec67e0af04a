package main

import (
	"math"
	"strings"
	"testing"
)

func TestLargeKeysAreDistinct(t *testing.T) {
	const n = 30_000
	keys := map[int]bool{}
	for i := range n {
		keys[keyNumber(scatter(i, n))] = true
	}
	for i := range n {
		if k := keyNumber(i); !keys[k] || keys[k+1] || len(keys) != n {
			t.Fatalf("position %d is key %d, of %d keys", i, k, len(keys))
		}
	}
}

// zipfRank inverts the cumulative distribution, here summed term by term.
func TestZipfRank(t *testing.T) {
	const n = 100_000
	sums := make([]float64, n+1)
	for i := 1; i <= n; i++ {
		sums[i] = sums[i-1] + math.Pow(float64(i), -0.99)
	}
	for u := 0.0; u < 1; u += 0.03 {
		if rank := zipfRank(u, n); u < sums[rank]/sums[n]-0.01 || u > sums[rank+1]/sums[n]+0.01 {
			t.Errorf("%.2f gives rank %d", u, rank)
		}
	}
}

func TestLargeReport(t *testing.T) {
	r := largeReport{Systems: []string{"a", "b"}, Rows: []largeRow{{"GET", []float64{300.4, 200}}}}
	if got := r.markdown(); !strings.HasSuffix(got, "| | a | b | ratio |\n|---|---:|---:|---:|\n| GET | 300 | 200 | 1.50 |\n") {
		t.Error(got)
	}
}
