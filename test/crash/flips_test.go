//go:build integration

package crash

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"path"
	"strings"
	"sync"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/failover"
	"repld/internal/base/datadir"
	"repld/internal/kv"
	"repld/test/support/faultfs"
	"repld/wal"
)

// bitFlip is one inverted bit of a file.
type bitFlip struct {
	name string
	bit  int64
}

func (f bitFlip) String() string {
	return fmt.Sprintf("%s, byte %d, bit %d inverted", f.name, f.bit/8, f.bit%8)
}

// flips samples bits from every file: one per byte in small files, and about per bits in large
// ones.
func flips(d *faultfs.Disk, per int) []bitFlip {
	var all []bitFlip
	for _, name := range d.Files() {
		info, err := d.Stat(name)
		if err != nil || info.Size() == 0 {
			continue
		}
		step := max(1, info.Size()/int64(per))
		for at := int64(0); at < info.Size(); at += step {
			all = append(all, bitFlip{name, at*8 + at%8})
		}
		// The used part of the two slots.
		for at := int64(0); path.Base(name) == "epoch" && at < 320; at += 8 {
			all = append(all, bitFlip{name, at*8 + at%7}, bitFlip{name, (info.Size()/2+at)*8 + at%7})
		}
	}
	rand.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
	return all
}

// verify runs the checks of `replctl verify DIR` and returns the findings as an error.
func verify(d *faultfs.Disk) error {
	group := "data/groups/default/"
	_, err := datadir.CheckIdentity(d, "data")
	errs := []error{err}
	if rep, err := wal.Verify(d, group+"wal", wal.VerifyOptions{}); err != nil || len(rep.Problems) > 0 {
		errs = append(errs, err, errors.Join(rep.Problems...))
	}
	if rep, err := kv.VerifyDir(context.Background(), d, group+"state", nil); err != nil || len(rep.Problems) > 0 {
		errs = append(errs, err)
		for _, p := range rep.Problems {
			errs = append(errs, fmt.Errorf("%v", p))
		}
	}
	copied := vfs.NewMem()
	if err := vfs.CopyAcrossFS(d, group+"epoch", copied, "epoch"); err != nil {
		return err
	}
	slots, rec, err := failover.OpenSlots(failover.StateFileOptions{FS: copied, Dir: "/"})
	errs = append(errs, err, errors.Join(rec.Bad...))
	if err == nil {
		errs = append(errs, slots.Close())
	}
	_, err = failover.OpenFileStore(failover.FileStoreOptions{FS: d, Dir: group + "token"})
	return errors.Join(append(errs, err)...)
}

// TestBitRot flips bits in every file of a stopped node. Each flip must be detected or have no
// effect on reads (D8 to D12). The node must never start with acked data missing or return a value
// that was never written.
// Faults: D8, D9, D10, D11, D12 (bits flipped in every file of a closed directory)
func TestBitRot(t *testing.T) {
	s := record(t)
	now := s.disk.Clock().Now()
	per := 60
	if nightly() {
		per = 2000
	}
	var mu sync.Mutex
	counts := map[string]*tally{}
	run(t, flips(s.disk, per), budget(t, 6), func(f bitFlip) error {
		image := s.disk.Crash(now, faultfs.Everything())
		image.Flip(f.name, f.bit)
		found := verify(image.Crash(image.Clock().Now(), faultfs.Everything()))
		err := s.checkRecovery(now, image)
		mu.Lock()
		defer mu.Unlock()
		c := counts[fileKind(f.name)]
		if c == nil {
			c = &tally{}
			counts[fileKind(f.name)] = c
		}
		c.all++
		if found != nil {
			c.verified++
		}
		if err == nil {
			return nil
		}
		c.refused++
		var lie *wrongDataError
		if errors.As(err, &lie) {
			return fmt.Errorf("%w (verify: %v)", err, found)
		}
		if base := path.Base(f.name); !strings.Contains(err.Error(), strings.TrimSuffix(base, path.Ext(base))) && !strings.Contains(err.Error(), path.Dir(f.name)) {
			return fmt.Errorf("the refusal does not say what is damaged: %w", err)
		}
		return nil
	})
	for name, c := range counts {
		t.Logf("%-12s %4d flips: verify found %d, the node refused or stopped %d", name, c.all, c.verified, c.refused)
	}
}

type tally struct{ all, verified, refused int }

// fileKind classifies a file by its name.
func fileKind(name string) string {
	base := path.Base(name)
	switch {
	case strings.Contains(name, "/wal/"):
		return "wal"
	case strings.Contains(name, "/token/"):
		return "token"
	case strings.Contains(name, "/state/"):
		return "state " + strings.TrimLeft(strings.TrimRight(base, "0123456789"), "0123456789")
	}
	return base
}
