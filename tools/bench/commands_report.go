package main

import (
	"fmt"
	"io"
	"math"
)

// commandReport is the result of bench -commands. It compares the first system with the others.
type commandReport struct {
	Machine machine       `json:"machine"`
	Systems []string      `json:"systems"`
	Rows    []commandCost `json:"rows"`
}

// commandCost is the processor time of a request, by system.
type commandCost struct {
	Family       string             `json:"family"`
	Name         string             `json:"name"`
	Microseconds map[string]float64 `json:"cpu_us_per_request"`
}

// ratio returns the first system's time over that of another, or 0 unless both have the row.
func (r commandReport) ratio(row commandCost, other string) float64 {
	if row.Microseconds[other] == 0 {
		return 0
	}
	return row.Microseconds[r.Systems[0]] / row.Microseconds[other]
}

func (r commandReport) print(w io.Writer) {
	cell := func(format string, v float64) string {
		if v == 0 {
			return "-"
		}
		return fmt.Sprintf(format, v)
	}
	t := table{head: append([]string{"processor time, µs"}, r.Systems...)}
	for _, other := range r.Systems[1:] {
		t.head = append(t.head, "/ "+other)
	}
	for _, row := range r.Rows {
		cells := []string{row.Family + ": " + row.Name}
		for _, id := range r.Systems {
			cells = append(cells, cell("%.1f", row.Microseconds[id]))
		}
		for _, other := range r.Systems[1:] {
			cells = append(cells, cell("%.2f", r.ratio(row, other)))
		}
		t.add(cells...)
	}
	fmt.Fprintln(w, r.Machine)
	t.print(w, false)
	for _, other := range r.Systems[1:] {
		r.printSummary(w, other)
	}
}

func (r commandReport) printSummary(w io.Writer, other string) {
	var worst commandCost
	var logs, n float64
	for _, row := range r.Rows {
		ratio := r.ratio(row, other)
		if ratio == 0 {
			continue
		}
		logs += math.Log(ratio)
		n++
		if ratio > r.ratio(worst, other) {
			worst = row
		}
	}
	if n > 0 {
		fmt.Fprintf(w, "%s over %s: geometric mean %.2f, worst row %.2f (%s)\n",
			r.Systems[0], other, math.Exp(logs/n), r.ratio(worst, other), worst.Name)
	}
}
