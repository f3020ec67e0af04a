package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"repld/internal/base/platform"
	"repld/test/support/clientfleet"
)

// fleetOptions are the flags of bench fleet.
type fleetOptions struct {
	options   // only bin, dir, rounds and keep
	size      int
	bursts    int
	memoryMiB int64
	idle      time.Duration
	selected  []string // of fleetParts
	alone     bool
}

var fleetParts = []string{"burst", "workers", "events"}

const (
	minFleetSize = 50 // for each kind of client on each route
	maxFleetSize = 9000
)

func parseFleet(args []string) (o fleetOptions, err error) {
	flags := flag.NewFlagSet("bench fleet", flag.ExitOnError)
	flags.StringVar(&o.bin, "bin", "bin", "directory with repld, replctl and "+valkeyProgram)
	flags.StringVar(&o.dir, "dir", "", "directory in which to create the one for all data (default: that for temporary files)")
	flags.IntVar(&o.size, "clients", 5000, "number of clients; the part workers has three fifths of it")
	flags.Int64Var(&o.memoryMiB, "memory", 0, "memory limit of each repld node in MiB (default: none)")
	flags.IntVar(&o.rounds, "rounds", 3, "number of rounds of the part workers")
	flags.IntVar(&o.bursts, "bursts", 1, "number of rounds of the part burst")
	flags.DurationVar(&o.idle, "idle", 10*time.Second, "how long connections are idle before their memory is measured")
	flags.BoolVar(&o.alone, "alone", false, "leave out Valkey")
	flags.BoolVar(&o.pair, "pair", false, pairUsage)
	flags.BoolVar(&o.keep, "keep", false, "keep the data and the logs, as after a failure")
	parts := flags.String("parts", strings.Join(fleetParts, ","), "parts to run, separated by commas")
	if err := flags.Parse(args); err != nil {
		return o, err
	}
	switch {
	case o.size < minFleetSize || o.size > maxFleetSize:
		return o, fmt.Errorf("-clients must be between %d and %d, to stay below the servers' default limit", minFleetSize, maxFleetSize)
	case o.rounds < 1 || o.bursts < 1 || o.memoryMiB < 0:
		return o, errors.New("-rounds, -bursts and -memory must be positive")
	case platform.OpenFiles() < 3*o.size:
		return o, fmt.Errorf("the open file limit is too low for %d clients: run ulimit -n %d", o.size, 3*o.size)
	}
	o.selected, err = parseChoices(*parts, fleetParts)
	return o, err
}

// fleetSystem is a system under test, and its results.
type fleetSystem struct {
	clientfleet.Servers
	fleetResults
	meter *meter
	pid   func(server int) int
}

// fleetMain runs bench fleet.
func fleetMain(ctx context.Context, args []string) error {
	o, err := parseFleet(args)
	if err != nil {
		return err
	}
	if o.dir, err = os.MkdirTemp(o.dir, "fleet"); err != nil {
		return err
	}
	err = runFleet(ctx, o)
	if err != nil || o.keep {
		fmt.Fprintln(os.Stderr, "the logs are in", o.dir)
		return err
	}
	return os.RemoveAll(o.dir)
}

func runFleet(ctx context.Context, o fleetOptions) (err error) {
	fmt.Printf("%d clients; %s\n", o.size, machineFacts(o.options))
	repld := &fleetRepld{}
	defer func() { err = errors.Join(err, repld.close()) }()
	if err := repld.initialize(ctx, o); err != nil {
		return err
	}
	all := []*fleetSystem{repld.system()}
	if !o.alone {
		valkey := &fleetValkey{sentinelTarget: sentinelTarget{&machines{}}}
		defer valkey.close()
		if err := valkey.initialize(o, repld.Repld); err != nil {
			return err
		}
		all = append(all, valkey.system())
	}
	err = measureFleet(ctx, o, repld.Repld, all) // after an error, the figures so far are printed
	var theirs fleetResults
	if !o.alone {
		theirs = all[1].fleetResults
	}
	printFleet(os.Stdout, all[0].fleetResults, theirs)
	return errors.Join(err, all[0].check(o.memoryMiB))
}

// measureFleet runs the selected parts. The first of all is repld.
func measureFleet(ctx context.Context, o fleetOptions, repld clientfleet.Repld, all []*fleetSystem) (err error) {
	run := func(part string, s *fleetSystem, planned int, measure func(active int) error) {
		if err != nil || !slices.Contains(o.selected, part) {
			return
		}
		fmt.Fprintf(os.Stderr, "%s %s: %s\n", time.Now().Format(time.TimeOnly), part, s.name)
		err = s.countFailovers(ctx, planned, measure)
	}
	for round := range o.bursts {
		for _, s := range all {
			run("burst", s, 0, func(active int) error { return s.measureBurst(ctx, o, active, round) })
		}
	}
	for range o.rounds {
		for _, workers := range []int{fewWorkers, o.size * 3 / 5} {
			run("workers", all[0], 1, func(active int) error { return all[0].measureWorkers(ctx, repld, workers, active) })
		}
	}
	for _, s := range all {
		run("events", s, len(clientfleet.Events()), func(active int) error { return s.measureEvents(ctx, o.size, active) })
	}
	return err
}

// countFailovers runs a measurement on the healthy system, and counts the failovers that it has not
// planned.
func (s *fleetSystem) countFailovers(ctx context.Context, planned int, measure func(active int) error) error {
	active, err := s.WaitHealthy(ctx)
	if err != nil {
		return err
	}
	before, err := s.Failovers(ctx)
	if err != nil {
		return err
	}
	if err := measure(active); err != nil {
		return err
	}
	if _, err := s.WaitHealthy(ctx); err != nil {
		return err
	}
	after, err := s.Failovers(ctx)
	s.unplanned += max(0, after-before-planned)
	s.takeUsage()
	return err
}

// takeUsage is like [meter.take], and also keeps the peak of the whole run.
func (s *fleetSystem) takeUsage() (cpuSeconds float64, peak int64) {
	cpuSeconds, peak = s.meter.take()
	s.peak = max(s.peak, peak)
	return cpuSeconds, peak
}
