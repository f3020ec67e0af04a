// Command wals compares write-ahead log libraries in one run. Each caller appends a 128-byte record
// and waits until it is durable. `make bench-wals` runs it.
//
// repld's wal and Pebble support concurrent callers. The other libraries do not, so a goroutine
// adds group commit for them, which is their best case. All libraries use their defaults and real
// syncs.
//
// Each library is measured with all CPUs and with half of them, as repld uses
// (internal/base/maxprocs), and the better rate counts. With few callers, the Go runtime wastes
// time waking idle CPUs.
package main

import (
	"encoding/json"
	"flag"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// library is a log implementation. append is called concurrently and returns once the record is
// durable.
type library struct {
	name string
	open func(dir string) (append func(payload []byte) error, close func() error, err error)
}

var libraries = []library{
	{"repld/wal", openRepld},
	{"hashicorp/raft-wal", openRaftWAL},
	{"tidwall/wal", openTidwall},
	{"etcd wal", openEtcd},
	{"Pebble commit, Sync", openPebble},
}

// disk is the baseline for a single caller.
var disk = library{"the disk itself, block by block", openDisk}

// part is one measurement, in the JSON format of bench.
type part struct {
	Name  string  `json:"name"`
	Value float64 `json:"value"`
	Unit  string  `json:"unit"`
}

func main() {
	dir := flag.String("dir", ".bench", "working directory on the disk to measure; its subdirectory wals is removed before and after the run")
	seconds := flag.Float64("seconds", 3, "duration of each measurement in seconds")
	rounds := flag.Int("rounds", 3, "number of rounds; the medians of the rates and of the per-round ratios are reported")
	file := flag.String("json", "", "also write the results to this `file`")
	only := flag.Int("callers", 0, "measure only this number of callers instead of 1, 64 and 256")
	flag.Parse()
	callers := []int{1, 64, 256}
	if *only > 0 {
		callers = []int{*only}
	}
	if err := run(callers, filepath.Join(*dir, "wals"), time.Duration(*seconds*float64(time.Second)), *rounds, *file); err != nil {
		fmt.Fprintln(os.Stderr, "wals:", err)
		os.Exit(1)
	}
}

func run(callers []int, dir string, length time.Duration, rounds int, file string) error {
	if err := os.RemoveAll(dir); err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	rates := map[string][]float64{}
	key := func(l library, n int) string {
		return fmt.Sprintf("log append, durable, %d callers: %s", n, l.name)
	}
	procs := runtime.GOMAXPROCS(0)
	defer runtime.GOMAXPROCS(procs)
	for round := range rounds {
		all := append(slices.Clone(libraries), disk)
		for i := range all {
			l := all[(round+i)%len(all)] // rotate the order
			for _, n := range callers {
				if l.name == disk.name && n > 1 {
					continue
				}
				best := 0.0
				for _, part := range []int{max(1, procs/2), procs} {
					runtime.GOMAXPROCS(part)
					rate, err := measure(l, dir, n, length)
					if err != nil {
						return fmt.Errorf("%s: %w", l.name, err)
					}
					best = max(best, rate)
				}
				rates[key(l, n)] = append(rates[key(l, n)], best)
			}
		}
	}
	var parts []part
	for _, n := range callers {
		for _, l := range libraries {
			parts = append(parts, part{key(l, n), median(rates[key(l, n)]), "records/s"})
		}
		to := func(l library) float64 {
			ratios := make([]float64, rounds)
			for i, rate := range rates[key(l, n)] {
				ratios[i] = rates[key(libraries[0], n)][i] / rate
			}
			return median(ratios)
		}
		worst := math.Inf(1)
		for _, l := range libraries[1:] {
			worst = min(worst, to(l))
		}
		parts = append(parts, part{fmt.Sprintf("log append, durable, %d callers: repld/wal to the best of the others", n), worst, "×"})
		if n == 1 {
			parts = append(parts, part{key(disk, n), median(rates[key(disk, n)]), "records/s"}, part{"log append, durable, 1 callers: repld/wal to the disk itself", to(disk), "×"})
		}
	}
	for _, p := range parts {
		fmt.Printf("  %-70s %12.2f %s\n", p.Name, p.Value, p.Unit)
	}
	if file == "" {
		return nil
	}
	text, err := json.MarshalIndent(map[string]any{"piece": "wals", "time": time.Now(), "seconds": length.Seconds(), "rounds": rounds, "parts": parts}, "", "  ")
	if err != nil {
		return err
	}
	return os.WriteFile(file, append(text, '\n'), 0o644)
}

func median(v []float64) float64 {
	v = slices.Sorted(slices.Values(v))
	return (v[(len(v)-1)/2] + v[len(v)/2]) / 2
}

// measure returns the records per second.
func measure(l library, dir string, callers int, length time.Duration) (float64, error) {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return 0, err
	}
	defer os.RemoveAll(dir)
	write, end, err := l.open(filepath.Join(dir, "log"))
	if err != nil {
		return 0, err
	}
	defer end()
	// Create the first file before timing starts.
	if err := write(make([]byte, 128)); err != nil {
		return 0, err
	}
	var done atomic.Int64
	var over atomic.Bool
	errs := make([]error, callers)
	var wg sync.WaitGroup
	start := time.Now()
	for i := range callers {
		wg.Go(func() {
			payload := make([]byte, 128)
			for !over.Load() {
				if errs[i] = write(payload); errs[i] != nil {
					return
				}
				done.Add(1)
			}
		})
	}
	time.Sleep(length)
	rate := float64(done.Load()) / time.Since(start).Seconds()
	over.Store(true)
	wg.Wait()
	for _, err := range errs {
		if err != nil {
			return 0, err
		}
	}
	return rate, nil
}
