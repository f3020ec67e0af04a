package main

import (
	"fmt"
	"strings"
	"testing"

	"repld/internal/redis/replay"
)

func TestExportNamesFewPartialValues(t *testing.T) {
	report := replay.Report{Partial: map[string]replay.Coverage{"hash": replay.OnlyChanges}}
	for i := range 1000 {
		report.Partial[fmt.Sprint("s", i)] = replay.OnlyRenewal
	}
	var out strings.Builder
	a := app{ioStreams: ioStreams{err: &out}}
	n := a.warnOfPartial(report, replay.OnlyRenewal, "renewed string", "NAME")
	for _, want := range []string{`["s0" "s1"`, "and 980 more", "salvage apply NAME --resolve replace"} {
		if n != 1000 || !strings.Contains(out.String(), want) {
			t.Errorf("%d keys, want %s in %s", n, want, &out)
		}
	}
}
