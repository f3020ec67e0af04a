//go:build e2e

package migration

import (
	_ "embed"
	"errors"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"repld/test/support/cluster"
)

// newerWrites are writes of Redis 8.8 and Valkey 9.1. Each server rejects those that it lacks.
//
//go:embed testdata/newer-writes.txt
var newerWrites string

// An appendonlydir imports as what Redis loads from it, with each kind of base file. In a merge,
// its commands do not act on the cluster's own keys.
func TestAppendOnlyDirectory(t *testing.T) {
	a, ctx := startActive(t), t.Context()
	for _, preamble := range []string{"yes", "no"} {
		old := newServer(t, "--appendonly", "yes", "--aof-use-rdb-preamble", preamble,
			"--aof-timestamp-enabled", "yes", "--auto-aof-rewrite-percentage", "0")
		fill(t, old.Client, 1500)
		runCommands(old.Client, newerWrites+"BGREWRITEAOF")
		cluster.Until(t, time.Minute, func() error {
			if !strings.Contains(old.Info(ctx, "persistence").Val(), "aof_rewrite_in_progress:0") {
				return errors.New("the rewrite is in progress")
			}
			return nil
		})
		runCommands(old.Client, newerWrites+"INCR visits\nSET own theirs\nDEL own\nCONFIG SET appendonly no")
		old.kill()
		old.start()

		runCommands(a.Redis(), "FLUSHALL\nMSET visits 100 own ours")
		if out, err := replctl(t, a, "import", "--merge", filepath.Join(old.dir, "appendonlydir")); err != nil {
			t.Fatal(out, err)
		}
		runCommands(old.Client, "SET own ours")
		requireEqual(t, "preamble "+preamble, content(t, a.Redis()), content(t, old.Client))
	}
}

// followNewerWrites checks that a live import executes newerWrites as the source replicates them.
func followNewerWrites(t *testing.T) {
	a, old := startActive(t), newServer(t)
	if out, err := replctl(t, a, "import", "redis://"+old.addr); err != nil {
		t.Fatal(out, err)
	}
	runCommands(old.Client, newerWrites)
	want := content(t, old.Client)
	if out, err := replctl(t, a, "import", "--cut-over"); err != nil {
		t.Fatal(out, err)
	}
	requireEqual(t, "followed", content(t, a.Redis()), want)
}
