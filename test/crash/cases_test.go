//go:build integration

package crash

import (
	"fmt"
	"math/rand/v2"
	"os"
	"path"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/test/support/faultfs"
)

// crashCase is one power loss during a recorded workload.
type crashCase struct {
	at              int // just before this operation
	policy          faultfs.Policy
	secondCrashSeed uint64 // seed of a second crash during the recovery, 0 = none
}

// cases lists the distinct crashes up to operation end. The unsynced changes are:
//
//   - all lost (before each sync and at the end);
//   - all kept (before every other change);
//   - lost one at a time (before each sync);
//   - lost at random (everywhere, once followed by a second crash).
func cases(d *faultfs.Disk, end int) []crashCase {
	var all []crashCase
	points := []int{}
	for _, op := range d.Trace() {
		points = append(points, op.Index)
		if op.Kind != faultfs.OpSync {
			all = append(all, crashCase{at: op.Index, policy: faultfs.Everything()})
			continue
		}
		all = append(all, crashCase{at: op.Index, policy: faultfs.Nothing()})
		open := len(d.Unsynced(op.Index))
		for i := range open {
			all = append(all, crashCase{at: op.Index, policy: faultfs.Lose(i)})
		}
	}
	points = append(points, end)
	all = append(all, crashCase{at: end, policy: faultfs.Nothing()}, crashCase{at: end, policy: faultfs.Everything()})
	for _, p := range points {
		all = append(all, crashCase{at: p, policy: faultfs.Random(uint64(2 * p))}, crashCase{at: p, policy: faultfs.Random(uint64(2*p + 1)), secondCrashSeed: uint64(p)*0x9e3779b97f4a7c15 | 1})
	}
	for i := range all {
		all[i].policy = all[i].policy.InOrder(isPebbleDir)
	}
	rand.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
	return all
}

// isPebbleDir reports whether dir holds Pebble's files.
func isPebbleDir(dir string) bool { return path.Base(dir) == "state" }

// budget returns a time budget of the given seconds, or an unlimited one in the nightly run.
func budget(t *testing.T, seconds int) time.Duration {
	if nightly() {
		return time.Hour
	}
	if testing.Short() {
		seconds /= 4
	}
	return time.Duration(seconds) * time.Second
}

// nightly reports whether all cases must run, regardless of time.
func nightly() bool { return os.Getenv("NIGHTLY") != "" }

// run checks the cases in random order on a few workers until all are done or limit expires, and
// logs how many ran.
func run[C any](t *testing.T, all []C, limit time.Duration, check func(C) error) {
	t.Helper()
	began := time.Now()
	var next, done atomic.Int64
	var workers sync.WaitGroup
	for range 6 {
		workers.Go(func() {
			for time.Since(began) < limit && !t.Failed() {
				i := next.Add(1) - 1
				if i >= int64(len(all)) {
					return
				}
				if err := check(all[i]); err != nil {
					t.Errorf("%v: %v", all[i], err)
					return
				}
				done.Add(1)
			}
		})
	}
	workers.Wait()
	t.Logf("%d of %d cases in %s, %.0f/s", done.Load(), len(all), time.Since(began).Round(time.Millisecond), float64(done.Load())/time.Since(began).Seconds())
}

// String names the case.
func (c crashCase) String() string {
	s := fmt.Sprintf("crash before operation %d, %s", c.at, c.policy)
	if c.secondCrashSeed != 0 {
		s += fmt.Sprintf(", again with %d", c.secondCrashSeed)
	}
	return s
}

// saveImage saves a disk image for inspection if CRASHLIFE_KEEP names a directory.
func saveImage(d *faultfs.Disk) string {
	dir := os.Getenv("CRASHLIFE_KEEP")
	if dir == "" {
		return " (CRASHLIFE_KEEP=directory keeps the image)"
	}
	to, err := os.MkdirTemp(dir, "image-")
	if err == nil {
		_, err = vfs.Clone(d, vfs.Default, "data", to)
	}
	return fmt.Sprintf(" (image kept in %s: %v)", to, err)
}
