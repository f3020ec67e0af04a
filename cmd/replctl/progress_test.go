package main

import (
	"bytes"
	"testing"
	"time"

	"repld/internal/operate/admin"
)

// Without a terminal each step is a line; a bar is as wide as the terminal allows, and no wider.
func TestProgress(t *testing.T) {
	t.Parallel()
	var out bytes.Buffer
	a := &app{terminal: &out, now: time.Now}
	a.showProgress(admin.Event{Message: "checkpoint"})
	a.showProgress(admin.Event{Message: "file 1 of 2", Percent: 50})
	a.endProgressBar()
	if got, want := out.String(), "  checkpoint\n  file 1 of 2 (50 %)\n"; got != want {
		t.Errorf("%q, want %q", got, want)
	}
	for _, tc := range []struct {
		percent float64
		columns int
		want    string
	}{
		{0.1, 80, "  [........................]   0 %  x"},
		{50, 80, "  [############............]  50 %  x"},
		{100, 80, "  [########################] 100 %  x"},
		{140, 80, "  [########################] 140 %  x"},
		{50, 11, "  [#######"[:10]},
		{50, 1, ""},
	} {
		if got := formatProgressBar("x", tc.percent, tc.columns); got != tc.want {
			t.Errorf("%v: %q, want %q", tc, got, tc.want)
		}
	}
}

func TestProgressShowsTimeLeftOfEachPhase(t *testing.T) {
	t.Parallel()
	var out bytes.Buffer
	now := time.Unix(1e9, 0)
	a := &app{terminal: &out, now: func() time.Time { return now }}
	for _, step := range []struct {
		percent float64
		want    string
	}{
		{10, " (10 %)"}, {20, " (20 %, 1m20s left)"}, {0, ""}, {70, " (70 %, 15s left)"}, {100, " (100 %)"},
		{50, " (50 %)"}, {50, " (50 %)"}, {75, " (75 %, 20s left)"},
	} {
		out.Reset()
		now = now.Add(10 * time.Second)
		a.showProgress(admin.Event{Message: "x", Percent: step.percent})
		if want := "  x" + step.want + "\n"; out.String() != want {
			t.Errorf("%q, want %q", &out, want)
		}
	}
}
