// Package chance gives tests that draw their cases a seed that can be repeated.
package chance

import (
	"math/rand/v2"
	"os"
	"strconv"
	"testing"
)

// Seed is that of REPLD_SEED, or a new one. CI, which judges a change, has the same one each time unless NIGHTLY is set.
func Seed(t testing.TB) uint64 {
	t.Helper()
	seed := rand.Uint64()
	if text := os.Getenv("REPLD_SEED"); text != "" {
		var err error
		if seed, err = strconv.ParseUint(text, 10, 64); err != nil {
			t.Fatalf("REPLD_SEED: %v", err)
		}
	} else if os.Getenv("CI") != "" && os.Getenv("NIGHTLY") == "" {
		seed = 1
	}
	t.Logf("repeat with REPLD_SEED=%d", seed)
	return seed
}
