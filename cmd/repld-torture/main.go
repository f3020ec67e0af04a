// Command repld-torture injects faults into real repld processes and checks that no acknowledged
// write is lost. `replctl torture` and `make torture` run it; see test/torture and
// docs/operating/verify.md.
//
// The last line that it prints is
//
//	torture: kills=N cuts=N acked=N unknown=N lost=0 result=passed
//
// The exit code is 0 on success, 1 if a scenario failed, and 2 if the run could not be completed.
package main

import (
	"cmp"
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"log/slog"
	"os"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/logging"

	"repld/internal/base/platform"
	"repld/test/torture"
)

func main() {
	bin := flag.String("bin", "bin", "directory with repld")
	repld := flag.String("repld", "", "path of repld (default: in the directory given by -bin)")
	failpoints := flag.String("failpoints", "", "path of a repld built with -tags failpoints")
	dir := flag.String("dir", ".torture", "working directory")
	budget := flag.Duration("budget", 2*time.Minute, "total time for all scenarios, excluding their final rounds and checks")
	timeout := flag.Duration("timeout", 0, "abort the run after this time (default: no limit)")
	kills := flag.Int("min-kills", 0, "continue for up to three times the budget until this many SIGKILLs were sent")
	cuts := flag.Int("min-cuts", 0, "like -min-kills, for simulated power failures")
	rounds := flag.Int("rounds", 0, "run this many rounds of each scenario, and fail if they take far longer than the budget")
	only := flag.String("scenarios", "", "scenarios to run, separated by commas (default: all)")
	seed := flag.Uint64("seed", 0, "random seed for the fault schedule (default: from the clock)")
	format := flag.String("o", "table", "output format: table, json, or replctl (internal)")
	keep := flag.Bool("keep", false, "keep the directories of scenarios that passed")
	list := flag.Bool("list", false, "list the scenarios and exit")
	verbose := flag.Bool("v", false, "log each action")
	flag.Parse()
	if !platform.Linux {
		fmt.Fprintln(os.Stderr, "repld-torture tests a Linux machine and its disk: run it on that machine")
		os.Exit(2)
	}
	if *list {
		if *format == "replctl" {
			os.Exit(replctlOutput{Scenarios: torture.About()}.print())
		}
		for _, s := range torture.About() {
			fmt.Printf("%-14s %s [%s]\n", s[0], s[1], strings.TrimSpace(s[2]))
		}
		return
	}
	redis.SetLogger(&logging.VoidLogger{}) // clients of killed nodes log many expected errors
	o := torture.Options{Repld: cmp.Or(*repld, filepath.Join(*bin, "repld")), Failpoints: *failpoints, Dir: *dir, Budget: *budget, MinKills: *kills, MinCuts: *cuts, Seed: *seed,
		Rounds: *rounds, Keep: *keep}
	if *only != "" {
		o.Scenarios = strings.Split(*only, ",")
	}
	if *verbose {
		o.Logger = slog.New(slog.NewTextHandler(os.Stderr, nil))
	}
	r, err := run(o, *timeout)
	if *format == "replctl" {
		os.Exit(replctlOutputOf(r, err).print())
	}
	os.Exit(report(r, err, *format, *kills, *cuts))
}

// run runs the scenarios until they finish, a signal arrives, or the timeout (if any) expires.
func run(o torture.Options, timeout time.Duration) (*torture.Report, error) {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if timeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, timeout)
		defer cancel()
	}
	return torture.Run(ctx, o)
}

func report(r *torture.Report, err error, format string, kills, cuts int) int {
	if err != nil {
		fmt.Fprintln(os.Stderr, "torture:", err)
		return 2
	}
	if format == "json" {
		text, err := json.MarshalIndent(r, "", "  ")
		if err != nil {
			fmt.Fprintln(os.Stderr, "torture:", err)
			return 2
		}
		fmt.Println(string(text))
	} else {
		r.Table(os.Stdout)
	}
	t := r.Total
	result, code := t.Result, 0
	if !r.OK() {
		code = 1
	} else if t.Kills < kills || t.Cuts < cuts && torture.CutsRan(r) {
		result, code = fmt.Sprintf("FAILED: wanted %d kills and %d cuts", kills, cuts), 1
	}
	fmt.Fprintf(os.Stderr, "torture: kills=%d cuts=%d acked=%d unknown=%d lost=%d seed=%d result=%s\n", t.Kills, t.Cuts, t.Acked, t.Unknown, t.Lost, r.Seed, result)
	return code
}
