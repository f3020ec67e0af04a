package main

import (
	"strings"
	"testing"
	"time"

	"repld/test/support/clientfleet"
)

func TestFleetRatiosCompareTheSameRound(t *testing.T) {
	var ours, theirs fleetResults
	for _, round := range [][2]float64{{1, 2}, {9, 18}, {4, 1}} {
		ours.record("time", round[0])
		theirs.record("time", round[1])
		ours.recordWorkers(fewWorkers, time.Duration(round[0])*time.Second)
		ours.recordWorkers(3000, time.Duration(round[1])*time.Second)
	}
	var table strings.Builder
	printFleet(&table, ours, theirs)
	for _, want := range []string{"| time | 4.00 | 2.00 | 0.50 |", "3000 workers over 10 | 2.00 | | |"} {
		if !strings.Contains(strings.Join(strings.Fields(table.String()), " "), want) {
			t.Errorf("no %q in\n%s", want, &table)
		}
	}
}

func TestFleetFailsOnCounts(t *testing.T) {
	for _, r := range []fleetResults{
		{resets: 1}, {unplanned: 1}, {peak: 512<<20 + 1},
		{writes: clientfleet.Writes{Lost: 1}}, {writes: clientfleet.Writes{Duplicated: 1}},
	} {
		if r.check(512) == nil {
			t.Errorf("%+v passes", r)
		}
	}
	if r := (fleetResults{peak: 512 << 20}); r.check(512) != nil || r.check(0) != nil {
		t.Errorf("%+v fails", r)
	}
}
