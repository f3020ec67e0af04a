// Command benchcopies measures the cost of backup, restore and verify. `make bench-copies` runs it.
// It starts one node with an archive in a directory, loads -mib of data, and reports:
//
//   - the size of an incremental backup after 1% of the data changed, relative to the full backup
//     (at most 10%),
//   - the replay rate of a restore, relative to replaying the local log into an empty state (at
//     least 60%),
//   - the additional memory of backup and verify on the running node, and the memory of restore,
//     backup check and verify DIR (at most 256 MiB each),
//   - how many single-byte corruptions of the archive backup check detects.
//
// It exits with 1 if a limit is violated. The last line of output is machine-readable.
package main

import (
	"context"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"syscall"
)

func main() {
	b := &bench{}
	flag.StringVar(&b.bin, "bin", "bin", "directory with repld and replctl")
	flag.StringVar(&b.dir, "dir", "", "working directory, removed after the run (default: a new one in .bench)")
	flag.IntVar(&b.mib, "mib", 512, "amount of data to load, in MiB")
	flag.IntVar(&b.sampled, "flips", 8, "number of random archive bytes to corrupt, one at a time; each needs one backup check")
	flag.Uint64Var(&b.seed, "seed", 1, "random seed for values and changes")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	ok, err := b.all(ctx)
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "benchcopies:", err)
		os.Exit(2)
	}
	if !ok {
		os.Exit(1)
	}
}

// The limits.
const (
	maxIncrement = 0.10
	minReplay    = 0.60
	maxMemory    = 256 << 20
)

// result is what was measured.
type result struct {
	full, increment   int64   // bytes sent
	raw, replay       float64 // records per second
	whole             float64 // records per second for the entire restore, including its digest
	backup            int64   // additional memory of the node in bytes
	restore           int64
	check, verifyPeak int64
	compare           int64 // additional memory of the node during verify
	flips, found      int
}

func (b *bench) all(ctx context.Context) (ok bool, err error) {
	if b.dir == "" {
		if err := os.MkdirAll(".bench", 0o755); err != nil {
			return false, err
		}
		if b.dir, err = os.MkdirTemp(".bench", "copies-"); err != nil {
			return false, err
		}
	}
	if b.dir, err = filepath.Abs(b.dir); err != nil {
		return false, err
	}
	defer os.RemoveAll(b.dir)
	r, err := b.run(ctx)
	if err != nil {
		return false, err
	}
	ok = true
	row := func(what string, good bool, format string, args ...any) {
		verdict := "ok"
		if !good {
			verdict, ok = "OVER THE LIMIT", false
		}
		fmt.Printf("%-36s %-64s %s\n", what, fmt.Sprintf(format, args...), verdict)
	}
	mib := func(n int64) float64 { return float64(n) / (1 << 20) }
	share := float64(r.increment) / float64(r.full)
	row("backup of 1 % changed data", share <= maxIncrement, "%.1f MiB sent, the full one %.1f MiB: %.1f %%", mib(r.increment), mib(r.full), 100*share)
	row("replay of a restore", r.replay >= minReplay*r.raw, "%.0f records/s, raw %.0f: %.0f %% (all of it with its digest: %.0f/s)", r.replay, r.raw, 100*r.replay/r.raw, r.whole)
	row("memory of a backup, above the node's", r.backup < maxMemory, "%.0f MiB", mib(r.backup))
	row("memory of a restore", r.restore < maxMemory, "%.0f MiB", mib(r.restore))
	row("memory of backup check", r.check < maxMemory, "%.0f MiB", mib(r.check))
	row("memory of verify DIR", r.verifyPeak < maxMemory, "%.0f MiB", mib(r.verifyPeak))
	row("memory of verify, above the node's", r.compare < maxMemory, "%.0f MiB", mib(r.compare))
	row("single bytes flipped in the archive", r.found == r.flips, "%d of %d found by backup check", r.found, r.flips)
	fmt.Printf("bench-copies: mib=%d increment=%.3f replay=%.2f backup_mib=%.0f restore_mib=%.0f check_mib=%.0f verify_mib=%.0f compare_mib=%.0f flips=%d found=%d ok=%t\n", b.mib, share, r.replay/r.raw, mib(r.backup), mib(r.restore), mib(r.check),
		mib(r.verifyPeak), mib(r.compare), r.flips, r.found, ok)
	return ok, nil
}
