// Command redissuite runs Redis's own test suite against repld (`make redis-suite`).
//
// The tests come from Debian's Redis source package, which is downloaded once into a cache
// directory and is not part of this repository. Each unit runs against its own single node, with
// its data in memory. skips.txt lists the tests and tags that do not apply, each with a reason.
//
// The command fails if an unlisted test fails, if a listed test now passes, or if too few tests
// pass.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"repld/test/support/testenv"
)

// units are the parts of the Redis suite that test client-visible behavior. The others start their
// own servers or test Redis's memory, files and replication.
var units = []string{
	aclUnit,
	"unit/type/zset", "unit/type/list", "unit/type/set", "unit/type/string", "unit/type/stream", "unit/type/stream-cgroups", "unit/type/hash", "unit/type/incr", "unit/type/list-3",
	"unit/hyperloglog", "unit/geo", "unit/sort", "unit/scan", "unit/scripting", "unit/functions", "unit/multi", "unit/bitops", "unit/bitfield", "unit/expire", "unit/keyspace", "unit/dump",
	"unit/protocol", "unit/quit", "unit/pubsub", "unit/tracking", "unit/introspection", "unit/introspection-2", "unit/slowlog", "unit/info-command", "unit/other", "unit/pause",
}

// slowUnits take half of the suite's time for a twentieth of its tests.
var slowUnits = []string{"unit/type/list-3", "unit/hyperloglog", "unit/geo"}

// minPassed is the minimum number of passing tests, also with -short. It detects tests that
// silently stop running. docs/reference/compatibility.md quotes it.
const minPassed = 1650

// unitTimeout bounds the run of one unit (R12).
const unitTimeout = 10 * time.Minute

func main() {
	cache, _ := os.UserCacheDir()
	o := options{}
	flag.StringVar(&o.bin, "bin", "bin", "folder with repld")
	flag.StringVar(&o.cache, "cache", filepath.Join(cache, "repld-redis-suite"), "folder that keeps the sources of Redis")
	flag.StringVar(&o.memory, "memory", "/dev/shm", "folder for the nodes' data: tests write thousands of keys one by one, and each waits for its sync")
	flag.StringVar(&o.only, "only", "", "only the tests with this name, or that /EXPRESSION matches")
	flag.BoolVar(&o.all, "all", false, "show all that the suite says")
	flag.BoolVar(&o.short, "short", false, "leave out the slowest units")
	parallel := flag.Int("parallel", 2, "how many units run at a time")
	flag.Usage = func() {
		fmt.Fprintln(flag.CommandLine.Output(), "usage: suite [flags] [unit/type/list …]")
		flag.PrintDefaults()
	}
	flag.Parse()
	if o.units = flag.Args(); len(o.units) == 0 {
		o.units = units
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := run(ctx, o, *parallel)
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "suite:", err)
		if errors.Is(err, errSources) && testenv.MaySkip("redis-sources") {
			fmt.Println("SKIPPED repld/test/redissuite: needs redis-sources")
			return
		}
		os.Exit(1)
	}
}

type options struct {
	bin, cache, memory, only string
	units                    []string
	all, short               bool
}

// errSources means that no test ran.
var errSources = errors.New("the sources of Redis could not be fetched")

func run(ctx context.Context, o options, parallel int) error {
	skips, err := readSkips()
	if err != nil {
		return err
	}
	sources, err := fetch(ctx, o.cache)
	if err != nil {
		return fmt.Errorf("%w: %w", errSources, err)
	}
	next := make(chan string, len(o.units))
	for _, u := range o.units {
		if !o.short || !slices.Contains(slowUnits, u) {
			next <- u
		}
	}
	close(next)
	var all sync.WaitGroup
	var mu sync.Mutex
	var total report
	var failures []error
	for range parallel {
		all.Go(func() {
			for unit := range next {
				began := time.Now()
				r, err := runAndCheck(ctx, o, sources, unit, skips)
				if ctx.Err() == nil && (err != nil || r.failed > 0) {
					// Many tests are timing-sensitive, so retry once.
					r, err = runAndCheck(ctx, o, sources, unit, skips)
				}
				mu.Lock()
				fmt.Printf("%-26s %4d passed %3d skipped %3d failed  %3.0f s\n%s", unit, r.passed, r.skipped, r.failed, time.Since(began).Seconds(), strings.Join(r.lines, ""))
				total.add(r)
				failures = append(failures, err)
				mu.Unlock()
			}
		})
	}
	all.Wait()
	fmt.Printf("%-26s %4d passed %3d skipped %3d failed\n", "all", total.passed, total.skipped, total.failed)
	if total.failed > 0 {
		failures = append(failures, fmt.Errorf("%d tests are not as test/redissuite/skips.txt says", total.failed))
	}
	if o.only == "" && slices.Equal(o.units, units) && total.passed < minPassed {
		failures = append(failures, fmt.Errorf("only %d tests passed, want %d at least", total.passed, minPassed))
	}
	return errors.Join(failures...)
}

// runAndCheck runs a unit on its own node and compares the results with the skip list.
func runAndCheck(ctx context.Context, o options, sources, unit string, l skipList) (report, error) {
	results, err := runUnit(ctx, o, sources, unit, l)
	if err != nil {
		err = fmt.Errorf("%s: %w", unit, err)
	}
	return judge(results, l.tests[unit], o.only == ""), err
}
