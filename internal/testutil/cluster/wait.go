package cluster

import (
	"testing"
	"time"

	"repld/internal/testutil/testenv"
)

// Until waits for progress: it calls ok until that returns nil. After limit the test fails with the
// last error, and may be retried.
func Until(t testing.TB, limit time.Duration, ok func() error) {
	t.Helper()
	if err := poll(limit, ok); err != nil {
		testenv.TimedOut(t, "not within %s: %v", limit, err)
	}
}

// MustConverge is like Until for a condition whose failure means lost data, a wrong answer or a
// broken invariant. The test is never retried.
func MustConverge(t testing.TB, limit time.Duration, ok func() error) {
	t.Helper()
	if err := poll(limit, ok); err != nil {
		t.Fatalf("not within %s: %v", limit, err)
	}
}

func poll(limit time.Duration, ok func() error) error {
	tick := time.NewTicker(10 * time.Millisecond)
	defer tick.Stop()
	for deadline := time.Now().Add(limit); ; <-tick.C {
		if err := ok(); err == nil || time.Now().After(deadline) {
			return err
		}
	}
}
