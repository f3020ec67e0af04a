package main

import "testing"

func TestRatiosCompareTheSameRound(t *testing.T) {
	row := comparisonRow{Rounds: map[string][]float64{"a": {1, 30, 4}, "b": {2, 10, 2}}}
	if got := row.ratio("a", "b"); got != "2.00 (0.50 to 3.00)" {
		t.Error(got)
	}
}
