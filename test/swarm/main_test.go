//go:build e2e

package swarm

import (
	"os"
	"testing"
	"time"

	"repld/test/support/cluster"
	"repld/test/support/seed"
)

func TestMain(m *testing.M) {
	code := m.Run()
	cluster.Cleanup()
	os.Exit(code)
}

// patience bounds each wait for a condition.
const patience = time.Minute

// eachSeed calls fn for the seeds from 1 to fixed, or for those that the environment asks for.
func eachSeed(t *testing.T, fixed uint64, fn func(seed uint64)) {
	switch span := os.Getenv("REPLD_SWARM_TIME"); {
	case span != "":
		d, err := time.ParseDuration(span)
		check(t, err)
		n, first := uint64(0), seed.Seed(t)
		for end := time.Now().Add(d); time.Now().Before(end) && !t.Failed(); n++ {
			fn(first + n)
		}
		t.Logf("ran %d seeds", n)
	case os.Getenv("REPLD_SEED") != "":
		fn(seed.Seed(t))
	default:
		for seed := range fixed {
			fn(seed + 1)
		}
	}
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
