package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"path/filepath"
	"runtime"
	"slices"
	"syscall"
	"time"
)

// subcommands maps the first argument to a benchmark. The default is throughput.
var subcommands = map[string]func(ctx context.Context, args []string) error{
	"throughput": throughputMain,
	"failover":   failoverMain,
	"fleet":      fleetMain,
	"backup":     backupMain,
	"recovery":   recoveryMain,
}

// exitError is an error with an exit code other than 1.
type exitError struct {
	error
	code int
}

func main() {
	run, args := throughputMain, os.Args[1:]
	if len(args) > 0 && subcommands[args[0]] != nil {
		run, args = subcommands[args[0]], args[1:]
	}
	// Pdeathsig kills a child when the thread that started it exits, so start all children on the
	// main thread.
	runtime.LockOSThread()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := run(ctx, args)
	stop()
	if err == nil {
		return
	}
	fmt.Fprintln(os.Stderr, "bench:", err)
	if exit, ok := errors.AsType[exitError](err); ok {
		os.Exit(exit.code)
	}
	os.Exit(1)
}

// throughputMain runs bench throughput.
func throughputMain(ctx context.Context, args []string) error {
	o, err := parse(args)
	if err != nil {
		return err
	}
	if o.report {
		return report(os.Stdout, o.files)
	}
	return runInWorkDir(ctx, o)
}

// runInWorkDir runs the benchmark in a fresh working directory.
func runInWorkDir(ctx context.Context, o options) (err error) {
	if err := os.RemoveAll(o.dir); err != nil {
		return err
	}
	if err := os.MkdirAll(o.dir, 0o755); err != nil {
		return err
	}
	defer func() {
		if !o.keep {
			if e := os.RemoveAll(o.dir); err == nil {
				err = e
			}
		}
	}()
	if o.large != "" {
		return largeRun(ctx, o)
	}
	if o.queues {
		return queuesRun(ctx, o)
	}
	if o.goClient {
		return goClientRun(ctx, o)
	}
	if o.waits {
		return waitsRun(ctx, o)
	}
	if o.agents > 0 {
		return agentsRun(ctx, o)
	}
	if o.slowDisk > 0 {
		return slowDiskRun(ctx, o)
	}
	if o.cloud > 0 {
		return cloudRun(ctx, o)
	}
	if o.serial > 0 {
		return serialRun(ctx, o)
	}
	if o.aging != "" {
		return agingRun(ctx, o)
	}
	if o.commands != "" {
		return commandsRun(ctx, o)
	}
	if o.documents {
		return documentsRun(ctx, o)
	}
	if o.verify {
		return verifyRun(ctx, o)
	}
	r := &results{
		Piece: o.piece, Time: time.Now(), Machine: machineFacts(o),
		Seconds: o.seconds, Rounds: o.rounds, Keys: o.keys, Value: o.value,
	}
	if err := r.measure(ctx, o); err != nil {
		return err
	}
	r.print(os.Stdout, false)
	r.summary(os.Stdout)
	return r.write(o.json)
}

// folder creates an empty directory for a system.
func (o options) folder(id string) (string, error) {
	dir := filepath.Join(o.dir, id)
	return dir, os.MkdirAll(dir, 0o755)
}

func (r *results) measure(ctx context.Context, o options) (err error) {
	switch {
	case o.parts:
		r.Parts, err = measureRounds(ctx, o, parts)
		return err
	case o.seeding:
		r.Parts, err = seeding(ctx, o)
		return err
	case o.catchup:
		r.Parts, err = measureRounds(ctx, o, catchup)
		return err
	case o.sweep != "":
		return r.sweep(ctx, o)
	case o.overload:
		r.Over, err = overloadRun(ctx, o)
		return err
	case len(o.rates) > 0:
		if err := r.curves(ctx, o); err != nil || o.plot == "" {
			return err
		}
		return toFile(o.plot, r.plotCurves)
	case o.jobs > 0:
		return r.jobs(ctx, o)
	case o.together:
		return r.interleave(ctx, o)
	default:
		return r.compare(ctx, o)
	}
}

// toFile writes a whole file.
func toFile(path string, write func(io.Writer) error) error {
	f, err := os.Create(path)
	if err != nil {
		return err
	}
	return errors.Join(write(f), f.Close())
}

// compare measures all systems in each round. It rotates their order, because later measurements
// benefit from a warmer disk.
func (r *results) compare(ctx context.Context, o options) error {
	all, left, err := systems(o)
	if err != nil {
		return err
	}
	r.LeftOut = left
	for round := range o.rounds {
		turn := slices.Concat(all[round%len(all):], all[:round%len(all)])
		for _, s := range turn {
			fmt.Fprintf(os.Stderr, "round %d of %d: %s\n", round+1, o.rounds, s.name)
			if err := measure(ctx, o, s, r); err != nil {
				return fmt.Errorf("%s: %w", s.name, err)
			}
		}
	}
	r.order(all)
	return nil
}

// order sorts the results into the order of all, regardless of which system ran first.
func (r *results) order(all []system) {
	place := func(l series) int { return slices.IndexFunc(all, func(s system) bool { return s.name == l.System }) }
	slices.SortStableFunc(r.Lines, func(a, b series) int { return place(a) - place(b) })
}
