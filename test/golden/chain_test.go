package golden

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/internal/archive"
	"repld/internal/restore/builder"
	"repld/wal"
)

// copyChain returns a copy of four generations. The first is deleted, and only the second has a
// backup. Each has written three keys, of which the next has restored two.
func copyChain(t *testing.T) (source archive.Options, generations string) {
	dir := t.TempDir()
	must(t, os.CopyFS(dir, os.DirFS("chain/archive")))
	source = archive.Options{URL: "file://" + dir, Cluster: "golden"}
	return source, dir + "/golden/default/generations/"
}

func restoreChain(t *testing.T, source archive.Options) (builder.Result, error) {
	return restoreChainTo(t, source, wal.Position{})
}

func restoreChainTo(t *testing.T, source archive.Options, to wal.Position) (builder.Result, error) {
	o := builder.Options{
		Of: "golden", Dir: t.TempDir(), Cluster: "copy", Node: "a", Epoch: to.Epoch, ToLSN: to.LSN,
	}
	var err error
	if o.Archive, err = builder.OpenSource(t.Context(), o, source); err != nil {
		return builder.Result{}, err
	}
	return builder.Run(t.Context(), o)
}

func TestChainOfGenerations(t *testing.T) {
	source, _ := copyChain(t)
	ar, err := archive.Open(t.Context(), source)
	must(t, err)
	all, err := ar.Generations(t.Context())
	must(t, err)
	// The dates of these files must not be in the future.
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(time.Until(all[3].Began) + time.Hour)
		for _, g := range all[1:] {
			for want, at := range map[int]time.Time{g.Number: g.Began, g.Parent: g.Began.Add(-1)} {
				selected, err := builder.OpenSource(t.Context(), builder.Options{ToTime: at}, source)
				must(t, err)
				if selected.Generation() != want {
					t.Errorf("%s is in generation %d, want %d", at, selected.Generation(), want)
				}
			}
		}
	})
	for generation, keys := range map[int]int64{2: 5, 3: 7, 0: 9} {
		source.Generation = generation
		if r, err := restoreChain(t, source); err != nil || r.Keys != keys {
			t.Errorf("generation %d has %d keys, want %d: %v", generation, r.Keys, keys, err)
		}
	}
	source.Generation = 1
	if _, err := restoreChain(t, source); !errors.Is(err, archive.ErrDeleted) {
		t.Errorf("the deleted generation: %v", err)
	}

	machines, err := ar.Machines(t.Context())
	if !slices.Equal(machines, []archive.Machine{{Name: "a", Addr: "127.0.0.1:23900"}}) {
		t.Errorf("the machines are %v: %v", machines, err)
	}
	local := archive.Unarchived{FS: vfs.Default, Dir: "chain/unarchived"}
	if start, err := local.Start(all[3].End); start != all[3].Fork {
		t.Errorf("the unarchived frames start at %s, want %s: %v", start, all[3].Fork, err)
	}
}

func TestChainWithMissingLog(t *testing.T) {
	source, generations := copyChain(t)
	must(t, os.RemoveAll(generations+"3/log"))
	if _, err := restoreChain(t, source); !errors.Is(err, archive.ErrGap) {
		t.Errorf("a restore across the missing log: %v", err)
	}
	source.Generation = 3
	const remedy = "--generation 2 --epoch 1002 --to-lsn 6"
	if _, err := restoreChain(t, source); !strings.Contains(fmt.Sprint(err), remedy) {
		t.Errorf("want %s: %v", remedy, err)
	}
	source.Generation = 2
	r, err := restoreChainTo(t, source, wal.Position{Epoch: 1002, LSN: 6})
	if err != nil || r.Keys != 4 {
		t.Errorf("the remedy restores %d keys: %v", r.Keys, err)
	}
}
