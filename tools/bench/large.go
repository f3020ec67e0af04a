package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
)

// largeReport is the table of a benchmark with more data than the caches hold.
type largeReport struct {
	Title   string     `json:"title"`
	Machine machine    `json:"machine"`
	Systems []string   `json:"systems"`
	Rows    []largeRow `json:"rows"`
}

// largeRow has one value for each system.
type largeRow struct {
	Name   string    `json:"name"`
	Values []float64 `json:"values"`
}

// largeRun runs the benchmark that -large names. After an error it still prints what it has
// measured.
func largeRun(ctx context.Context, o options) error {
	measure := map[string]func(*largeReport, context.Context, options) error{
		"compare": (*largeReport).compare, "load": (*largeReport).loadCluster, "operate": (*largeReport).operateCluster,
		"sustained": (*largeReport).sustain,
	}[o.large]
	if measure == nil {
		return fmt.Errorf("-large: %q is not compare, sustained, load or operate", o.large)
	}
	r := &largeReport{Title: fmt.Sprintf("%s: %d keys of %d bytes, cache %d MiB", o.large, o.keys, o.value, o.cacheMiB), Machine: machineFacts(o)}
	err := measure(r, ctx, o)
	fmt.Print(r.markdown())
	return errors.Join(err, writeJSON(o.json, r))
}

// writeJSON writes a report to the file that -json names, if any.
func writeJSON(path string, report any) error {
	encode := func(w io.Writer) error { return json.NewEncoder(w).Encode(report) }
	switch path {
	case "":
		return nil
	case "-":
		return encode(os.Stdout)
	}
	return toFile(path, encode)
}

// add records a value of the last of r.Systems.
func (r *largeReport) add(name string, value float64) {
	fmt.Fprintf(os.Stderr, "  %s: %s: %s\n", r.Systems[len(r.Systems)-1], name, rounded(value))
	i := slices.IndexFunc(r.Rows, func(x largeRow) bool { return x.Name == name })
	if i < 0 {
		i, r.Rows = len(r.Rows), append(r.Rows, largeRow{Name: name})
	}
	r.Rows[i].Values = append(r.Rows[i].Values, value)
}

func (r *largeReport) markdown() string {
	head, rule := "| |", "|---|"
	for _, name := range r.Systems {
		head, rule = head+" "+name+" |", rule+"---:|"
	}
	if len(r.Systems) == 2 {
		head, rule = head+" ratio |", rule+"---:|"
	}
	text := fmt.Sprintf("\n%s\n%v\n\n%s\n%s\n", r.Title, r.Machine, head, rule)
	for _, x := range r.Rows {
		text += "| " + x.Name + " |"
		for _, v := range x.Values {
			text += " " + rounded(v) + " |"
		}
		if len(r.Systems) == 2 && len(x.Values) == 2 && x.Values[1] != 0 {
			text += " " + rounded(x.Values[0]/x.Values[1]) + " |"
		}
		text += "\n"
	}
	return text
}

func rounded(v float64) string {
	if v >= 100 || v == float64(int(v)) {
		return fmt.Sprintf("%.0f", v)
	}
	return fmt.Sprintf("%.2f", v)
}
