package main

import (
	"fmt"
	"io"
	"time"

	"repld/test/support/clientfleet"
)

// fleetResults are the results of one system in bench fleet.
type fleetResults struct {
	name    string
	figures []string             // the keys of rounds, in the order of the report
	rounds  map[string][]float64 // the value of a figure in each round

	resets    int // in bursts
	refusals  int // likewise
	unplanned int
	peak      int64
	writes    clientfleet.Writes
}

func (r *fleetResults) record(figure string, value float64) {
	if r.rounds == nil {
		r.rounds = map[string][]float64{}
	}
	if r.rounds[figure] == nil {
		r.figures = append(r.figures, figure)
	}
	r.rounds[figure] = append(r.rounds[figure], value)
}

// recordWorkers records a pause. In each round, that with fewWorkers comes first.
func (r *fleetResults) recordWorkers(workers int, pause time.Duration) {
	const figure = "pause after a kill: %d workers on the standby, s"
	r.record(fmt.Sprintf(figure, workers), pause.Seconds())
	if workers != fewWorkers {
		few := r.rounds[fmt.Sprintf(figure, fewWorkers)]
		r.record(fmt.Sprintf("pause after a kill: %d workers over %d", workers, fewWorkers), pause.Seconds()/few[len(few)-1])
	}
}

// check returns an error for what must not happen on any machine. A limit of 0 means none.
func (r *fleetResults) check(limitMiB int64) error {
	switch {
	case r.writes.Lost > 0 || r.writes.Duplicated > 0:
		return fmt.Errorf("%s lost %d writes and duplicated %d", r.name, r.writes.Lost, r.writes.Duplicated)
	case r.resets > 0:
		return fmt.Errorf("%s failed %d connections of a burst", r.name, r.resets)
	case r.unplanned > 0:
		return fmt.Errorf("%s had %d unplanned failovers", r.name, r.unplanned)
	case limitMiB > 0 && r.peak > limitMiB<<20:
		return fmt.Errorf("a node of %s used %d MiB, more than the limit of %d", r.name, r.peak>>20, limitMiB)
	}
	return nil
}

// printFleet prints a Markdown table of medians, and the totals. theirs may be empty.
func printFleet(w io.Writer, ours, theirs fleetResults) {
	const row = "| %-52s | %8s | %10s | %5s |\n"
	median := func(values []float64) string {
		if len(values) == 0 {
			return ""
		}
		return fmt.Sprintf("%.2f", medianOf(values))
	}
	fmt.Fprintf(w, "\n"+row+"|---|---:|---:|---:|\n", "Figure", ours.name, theirs.name, "ratio")
	for _, figure := range ours.figures {
		var ratios []float64
		for round, value := range theirs.rounds[figure] {
			ratios = append(ratios, ours.rounds[figure][round]/value)
		}
		fmt.Fprintf(w, row, figure, median(ours.rounds[figure]), median(theirs.rounds[figure]), median(ratios))
	}
	fmt.Fprintln(w)
	for _, r := range []fleetResults{ours, theirs} {
		if len(r.figures) > 0 {
			fmt.Fprintf(w, "%s: resets=%d refusals=%d unplanned_failovers=%d acked_writes=%d lost_writes=%d duplicated=%d peak_mib=%d\n",
				r.name, r.resets, r.refusals, r.unplanned, r.writes.Acked, r.writes.Lost, r.writes.Duplicated, r.peak>>20)
		}
	}
}
