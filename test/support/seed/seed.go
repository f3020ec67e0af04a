// Package seed provides reproducible seeds for randomized tests.
package seed

import (
	"fmt"
	"math/rand/v2"
	"os"
	"strconv"
	"testing"

	"repld/test/support/testenv"
)

// Seed returns REPLD_SEED if it is set, a random seed if NIGHTLY is set, and otherwise 1.
func Seed(t testing.TB) uint64 {
	t.Helper()
	seed := rand.Uint64()
	if text := os.Getenv("REPLD_SEED"); text != "" {
		var err error
		if seed, err = strconv.ParseUint(text, 10, 64); err != nil {
			t.Fatalf("REPLD_SEED: %v", err)
		}
	} else if os.Getenv("NIGHTLY") == "" {
		seed = 1
	}
	testenv.Notef(t, "replay: %s", testenv.Replay(t.Name(), fmt.Sprint("REPLD_SEED=", seed)))
	return seed
}
