package main

import (
	"encoding/json"
	"fmt"
	"io"
	"os"
	"slices"
	"time"
)

// failoverReport holds the results of one system. Reports from several runs can be merged.
type failoverReport struct {
	System string
	Ours   bool
	Order  []string                   // failure modes in the order first measured
	Gaps   map[string][]time.Duration // per failure mode, one for each round
	Errors map[string]int             // client errors per failure mode
	Acked  int
	Lost   int
	Notes  []string
}

func newFailoverReport(system string, ours bool) *failoverReport {
	return &failoverReport{System: system, Ours: ours, Gaps: map[string][]time.Duration{}, Errors: map[string]int{}}
}

func (r *failoverReport) add(mode string, errors int, gaps ...time.Duration) {
	if !slices.Contains(r.Order, mode) {
		r.Order = append(r.Order, mode)
	}
	r.Gaps[mode] = append(r.Gaps[mode], gaps...)
	r.Errors[mode] += errors
}

func (r *failoverReport) note(text string) {
	if !slices.Contains(r.Notes, text) {
		r.Notes = append(r.Notes, text)
	}
}

// merge adds the results of another run of the same system.
func (r *failoverReport) merge(other *failoverReport) {
	for _, mode := range other.Order {
		r.add(mode, other.Errors[mode], other.Gaps[mode]...)
	}
	r.Acked += other.Acked
	r.Lost += other.Lost
	for _, n := range other.Notes {
		r.note(n)
	}
}

// percentile is the smallest gap that p percent of the rounds do not exceed.
func (r *failoverReport) percentile(mode string, p int) (time.Duration, bool) {
	g := slices.Sorted(slices.Values(r.Gaps[mode]))
	if len(g) == 0 {
		return 0, false
	}
	return g[(len(g)*p+99)/100-1], true
}

func (r *failoverReport) ms(mode string, p int) string {
	d, ok := r.percentile(mode, p)
	if !ok {
		return "-"
	}
	return fmt.Sprintf("%.0f", float64(d)/1e6)
}

func (r *failoverReport) print(w io.Writer) {
	fmt.Fprintf(w, "%s: %d writes acked, %d lost\n", r.System, r.Acked, r.Lost)
	fmt.Fprintf(w, "  %-12s %6s %8s %8s %8s  %s\n", "failure", "rounds", "p50 ms", "p99 ms", "max ms", "errors seen by 16 writers")
	for _, m := range r.Order {
		fmt.Fprintf(w, "  %-12s %6d %8s %8s %8s  %d\n", m, len(r.Gaps[m]), r.ms(m, 50), r.ms(m, 99), r.ms(m, 100), r.Errors[m])
	}
	for _, n := range r.Notes {
		fmt.Fprintf(w, "  %s\n", n)
	}
}

// failoverReports holds the report of each system, in the order measured.
type failoverReports []*failoverReport

// add merges r into the report of the same system.
func (all *failoverReports) add(r *failoverReport) {
	for _, have := range *all {
		if have.System == r.System {
			have.merge(r)
			return
		}
	}
	*all = append(*all, r)
}

// worst returns the highest value of a percentile among the repld configurations, in milliseconds.
func (all failoverReports) worst(mode string, p int) string {
	text, longest := "-", time.Duration(-1)
	for _, r := range all {
		if d, ok := r.percentile(mode, p); ok && r.Ours && d > longest {
			text, longest = r.ms(mode, p), d
		}
	}
	return text
}

// print prints all reports, followed by a line with repld's worst values. client_errors counts only
// switchovers, because a crash always leaves writes in flight with an unknown outcome.
func (all failoverReports) print(w io.Writer) {
	lost, errors, ours := 0, 0, false
	for _, r := range all {
		r.print(w)
		if r.Ours {
			ours = true
			lost += r.Lost
			errors += r.Errors["switchover"]
		}
	}
	if ours {
		fmt.Fprintf(w, "kill9_p50_ms=%s kill9_p99_ms=%s host_p99_ms=%s pause_p99_ms=%s "+
			"switchover_p99_ms=%s standby_p50_ms=%s full_p99_ms=%s client_errors=%d lost=%d\n",
			all.worst("kill9", 50), all.worst("kill9", 99), all.worst("host", 99), all.worst("pause", 99),
			all.worst("switchover", 99), all.worst("standby", 50), all.worst("full", 99), errors, lost)
	}
}

// load merges the reports from files that contain one report per line.
func (all *failoverReports) load(files []string) error {
	for _, name := range files {
		f, err := os.Open(name)
		if err != nil {
			return err
		}
		for d := json.NewDecoder(f); ; {
			r := newFailoverReport("", false)
			if err = d.Decode(r); err != nil {
				break
			}
			all.add(r)
		}
		_ = f.Close() // the file is read-only
		if err != io.EOF {
			return fmt.Errorf("%s: %w", name, err)
		}
	}
	return nil
}

// save appends the report to a file, as one line.
func (r *failoverReport) save(name string) error {
	b, err := json.Marshal(r)
	if err != nil {
		return err
	}
	f, err := os.OpenFile(name, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	if err != nil {
		return err
	}
	_, err = f.Write(append(b, '\n'))
	if e := f.Close(); err == nil {
		err = e
	}
	return err
}
