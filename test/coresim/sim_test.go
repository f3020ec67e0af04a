//go:build integration

package coresim

import (
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

// TestSeed replays REPLD_SEED and prints its options, events and last REPLD_LINES (default 200)
// trace lines. A failing run is shrunk first. Without REPLD_SEED it replays a passing seed, to keep
// replay tested.
func TestSeed(t *testing.T) {
	seed, lines := envNumber(t, "REPLD_SEED", 1), envNumber(t, "REPLD_LINES", 200)
	r := Run(configForSeed(seed), int(lines))
	t.Logf("%v: %d steps, %d promotions, trace hash %016x", r.Config, r.Stats.Steps, r.Stats.Promotions, r.Hash)
	if r.Err != nil {
		t.Fatal(Shrink(r, 400, int(lines)).Report())
	}
	if os.Getenv("REPLD_LINES") != "" {
		t.Log("\n" + r.Report())
	}
}

// firstRemovalSeed starts the range of seeds with node removals.
const firstRemovalSeed = 8_000_000_000

// firstRevertSeed starts the range of seeds with VM rollbacks.
const firstRevertSeed = 9_000_000_000

// firstOutageSeed starts the range of seeds that judge progress.
const firstOutageSeed = 10_000_000_000

// configForSeed returns a seed's configuration in a sweep. Every fourth one targets leases.
func configForSeed(seed uint64) Config {
	if seed >= firstStandbyLeaseSeed {
		return DrawStandbyLeases(seed)
	}
	if seed >= firstOutageSeed {
		return DrawOutage(seed)
	}
	if seed >= firstRevertSeed {
		return DrawReverts(seed)
	}
	if seed >= firstRemovalSeed {
		return DrawRemovals(seed)
	}
	if seed%4 == 3 {
		return DrawLeases(seed)
	}
	return Draw(seed)
}

func envNumber(t *testing.T, name string, def uint64) uint64 {
	t.Helper()
	text := os.Getenv(name)
	if text == "" {
		return def
	}
	n, err := strconv.ParseUint(text, 10, 64)
	if err != nil {
		t.Fatalf("%s: %v", name, err)
	}
	return n
}

// firstFreshSeed starts the second half of a sweep. The seeds from 0 are those used during
// development.
const firstFreshSeed = 7_000_000_000

// TestSeeds checks R1–R7, R9–R12, R14 and R15. It runs as many seeds as fit in a few seconds,
// REPLD_SEEDS seeds, or 100,000 with NIGHTLY=1. Half start at 0 and half at firstFreshSeed, unless
// REPLD_FROM is set.
func TestSeeds(t *testing.T) {
	seeds, limit := envNumber(t, "REPLD_SEEDS", 0), 3*time.Second
	switch {
	case testing.Short():
		limit = time.Second
	case seeds == 0 && os.Getenv("NIGHTLY") != "":
		seeds = 100_000
	}
	began := time.Now()
	all, runs, failed := sweep(func(n uint64) (seed uint64, ok bool) {
		seed = n / 2
		if from := envNumber(t, "REPLD_FROM", 0); from > 0 {
			seed = from + n
		} else if n%2 == 1 {
			seed += firstFreshSeed
		}
		if seeds > 0 {
			return seed, n < seeds
		}
		return seed, n < 20 || time.Since(began) < limit
	})
	for _, r := range failed {
		t.Errorf("%v\n%s", r.Config, Shrink(r, 200, 60).Report())
	}
	d := time.Since(began).Seconds()
	t.Logf("%d seeds, %.0f seeds/s, %.0f simulated s/s, %.0f steps/s, %.0f failovers/min", runs, float64(runs)/d, float64(all.Time)/float64(sc)/d,
		float64(all.Steps)/d, float64(all.Promotions)/d*60)
	t.Logf("%+v", all)
	if runs >= 300 && (all.Promotions < runs || all.Switchover == 0 || all.Seeded == 0 || all.Cut == 0 || all.SetChanges == 0 || all.Acked == 0 || all.Elections == 0 || all.SteppedDown == 0 || all.Read == 0 ||
		all.ReorderedBeats == 0 || all.Frozen == 0 || all.Rejected == 0 || all.Reconfigured == 0) {
		t.Errorf("the lives are idle: %+v", all)
	}
}

// TestOutages checks R30 on a fixed number of seeds, or on REPLD_SEEDS.
func TestOutages(t *testing.T) {
	seeds := envNumber(t, "REPLD_SEEDS", 200)
	all, runs, failed := sweep(func(n uint64) (uint64, bool) { return firstOutageSeed + n, n < seeds })
	for _, r := range failed {
		t.Errorf("%v\n%s", r.Config, Shrink(r, 200, 60).Report())
	}
	t.Logf("%d seeds: %+v", runs, all)
	if all.Resumed < runs/2 {
		t.Errorf("writes resumed in only %d of %d outages", all.Resumed, runs)
	}
}

// TestPinnedSeeds replays seeds that once failed. Each has a counter for the rare state that it
// reached, which shows when a change to the model or to Draw has invalidated the seed.
func TestPinnedSeeds(t *testing.T) {
	overtaken := func(s Stats) int { return s.ReorderedBeats }
	for seed, reached := range map[uint64]func(Stats) int{
		7000003075: overtaken, // a heartbeat comes after a newer one
		7000000507: overtaken,
		// A node that quarantined its tail looks like an older copy.
		7000012444: func(s Stats) int { return s.Cut },
		// A node takes the token while it is being removed.
		7000017027: func(s Stats) int { return s.VotesAgainstRemoved },
		// The only disk that knows of an epoch is replaced by an older copy.
		7000024856: func(s Stats) int { return s.BrokenPromises },
		// A sync fails while its stream is canceled, and the other node is wiped.
		42512: func(s Stats) int { return s.Restarts },
		// A voter reads a heartbeat at the end of a short pause.
		7000048934: func(s Stats) int { return s.Elections },
	} {
		if r := Run(configForSeed(seed), 0); r.Err != nil {
			t.Error(Shrink(r, 200, 60).Report())
		} else if reached(r.Stats) == 0 {
			t.Errorf("seed %d does not reach its rare state any more: %+v", seed, r.Stats)
		}
	}
}

// R11: in some runs a promotion encounters a disk restored from an older copy, which peers have
// seen at a higher position.
func TestOldCopies(t *testing.T) {
	if all := runSeedsWith(t, OldCopy); all.RestoredDisks == 0 || all.StaleAnswers == 0 {
		t.Errorf("%d disks were set back, and %d times one was found out", all.RestoredDisks, all.StaleAnswers)
	}
}

// TestRejects checks R1 and R2 when peers consider a live node dead.
// Faults: W16 (simulated: heartbeat links are reset and new ones refused)
func TestRejects(t *testing.T) {
	if all := runSeedsWith(t, Reject); all.Rejected == 0 || all.Elections == 0 {
		t.Errorf("%d nodes were taken for dead, and there were %d elections", all.Rejected, all.Elections)
	}
}

// runSeedsWith runs the first 40 seeds that contain an event of the given rare kind.
func runSeedsWith(t *testing.T, kind Kind) Stats {
	t.Helper()
	var seeds []uint64
	for seed := uint64(0); len(seeds) < 40; seed++ {
		if slices.ContainsFunc(configForSeed(seed).Events, func(e Event) bool { return e.Kind == kind }) {
			seeds = append(seeds, seed)
		}
	}
	all, _, failed := sweep(func(n uint64) (uint64, bool) { return seeds[n%uint64(len(seeds))], n < uint64(len(seeds)) })
	for _, r := range failed {
		t.Error(Shrink(r, 200, 60).Report())
	}
	t.Logf("%+v", all)
	return all
}

// sweep runs the seeds returned by nth(0), nth(1) and so on, in parallel, until nth returns false.
// It returns at most three failures.
func sweep(nth func(n uint64) (seed uint64, ok bool)) (all Stats, runs int, failed []Result) {
	var mu sync.Mutex
	var next atomic.Uint64
	var workers sync.WaitGroup
	for range runtime.GOMAXPROCS(0) {
		workers.Go(func() {
			for {
				seed, ok := nth(next.Add(1) - 1)
				if !ok {
					return
				}
				r := Run(configForSeed(seed), 0)
				mu.Lock()
				all.add(r.Stats)
				runs++
				if r.Err != nil {
					failed = append(failed, r)
				}
				stop := len(failed) >= 3
				mu.Unlock()
				if stop {
					return
				}
			}
		})
	}
	workers.Wait()
	return all, runs, failed
}

// TestSameSeedSameTrace checks that a seed produces an identical run with and without tracing, and
// in another process.
func TestSameSeedSameTrace(t *testing.T) {
	const n = 20
	if out := os.Getenv("REPLD_HASHES"); out != "" { // the other process
		if err := os.WriteFile(out, []byte(hashes(n, 0)), 0o600); err != nil {
			t.Fatal(err)
		}
		return
	}
	first := hashes(n, 0)
	if again := hashes(n, 10); again != first {
		t.Fatalf("second run differs:\n%s\n%s", first, again)
	}
	file := t.TempDir() + "/hashes"
	cmd := exec.Command(os.Args[0], "-test.run=^TestSameSeedSameTrace$")
	cmd.Env = append(os.Environ(), "REPLD_HASHES="+file)
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	other, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	if string(other) != first {
		t.Fatalf("another process differs:\n%s\n%s", first, other)
	}
}

func hashes(n, lines int) string {
	var b strings.Builder
	for seed := range uint64(n) {
		r := Run(configForSeed(1000+seed), lines)
		fmt.Fprintf(&b, "%d %016x %d %v\n", seed, r.Hash, r.Stats.Steps, r.Err)
	}
	return b.String()
}
