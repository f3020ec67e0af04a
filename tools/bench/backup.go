package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
)

// backupMain runs bench backup. The exit code is 1 if a limit is violated, and 2 after an error.
func backupMain(ctx context.Context, args []string) error {
	b := &backupBench{}
	flags := flag.NewFlagSet("bench backup", flag.ExitOnError)
	flags.StringVar(&b.bin, "bin", "bin", "directory with repld and replctl")
	flags.StringVar(&b.dir, "dir", "", "working directory, removed after the run (default: a new one in .bench)")
	flags.IntVar(&b.mib, "mib", 512, "amount of data to load, in MiB")
	flags.IntVar(&b.sampled, "flips", 8,
		"number of random archive bytes to corrupt, one at a time; each needs one backup check")
	flags.Uint64Var(&b.seed, "seed", 1, "random seed for values and changes")
	if err := flags.Parse(args); err != nil {
		return err
	}
	r, err := b.runInWorkDir(ctx)
	if err != nil {
		return exitError{err, 2}
	}
	if !r.print(b.mib) {
		return errors.New("a limit is violated")
	}
	return nil
}

// The limits of bench backup.
const (
	maxIncrement = 0.10
	minReplay    = 0.60
	maxMemory    = 256 << 20
)

// backupResult is what was measured.
type backupResult struct {
	full, increment   int64   // bytes sent
	raw, replay       float64 // records per second
	whole             float64 // records per second for the entire restore, including its digest
	backup            int64   // additional memory of the node in bytes
	restore           int64
	check, verifyPeak int64
	compare           int64 // additional memory of the node during verify
	flips, found      int
}

func (b *backupBench) runInWorkDir(ctx context.Context) (r backupResult, err error) {
	if err := os.MkdirAll(cmp.Or(b.dir, ".bench"), 0o755); err != nil {
		return r, err
	}
	if b.dir == "" {
		if b.dir, err = os.MkdirTemp(".bench", "copies-"); err != nil {
			return r, err
		}
	}
	if b.dir, err = filepath.Abs(b.dir); err != nil {
		return r, err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(b.dir)) }()
	return b.run(ctx)
}

// print prints a table and a line for scripts, and reports whether all limits are met.
func (r backupResult) print(dataMiB int) (ok bool) {
	ok = true
	row := func(what string, good bool, format string, args ...any) {
		verdict := "ok"
		if !good {
			verdict, ok = "OVER THE LIMIT", false
		}
		fmt.Printf("%-36s %-64s %s\n", what, fmt.Sprintf(format, args...), verdict)
	}
	mib := func(n int64) float64 { return float64(n) / (1 << 20) }
	memory := func(what string, n int64) { row(what, n < maxMemory, "%.0f MiB", mib(n)) }
	share := float64(r.increment) / float64(r.full)
	row("backup of 1 % changed data", share <= maxIncrement,
		"%.1f MiB sent, the full one %.1f MiB: %.1f %%", mib(r.increment), mib(r.full), 100*share)
	row("replay of a restore", r.replay >= minReplay*r.raw,
		"%.0f records/s, raw %.0f: %.0f %% (all of it with its digest: %.0f/s)", r.replay, r.raw, 100*r.replay/r.raw, r.whole)
	memory("memory of a backup, above the node's", r.backup)
	memory("memory of a restore", r.restore)
	memory("memory of backup check", r.check)
	memory("memory of verify DIR", r.verifyPeak)
	memory("memory of verify, above the node's", r.compare)
	row("single bytes flipped in the archive", r.found == r.flips, "%d of %d found by backup check", r.found, r.flips)
	fmt.Printf("bench-copies: mib=%d increment=%.3f replay=%.2f backup_mib=%.0f restore_mib=%.0f check_mib=%.0f "+
		"verify_mib=%.0f compare_mib=%.0f flips=%d found=%d ok=%t\n", dataMiB, share, r.replay/r.raw,
		mib(r.backup), mib(r.restore), mib(r.check), mib(r.verifyPeak), mib(r.compare), r.flips, r.found, ok)
	return ok
}
