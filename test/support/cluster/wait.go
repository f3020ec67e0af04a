package cluster

import (
	"context"
	"errors"
	"testing"
	"time"

	"repld/test/support/cluster/harness"
	"repld/test/support/testenv"
)

// Until waits for progress: it calls ok until that returns nil. After limit the test fails with the
// last error, and may be retried.
func Until(t testing.TB, limit time.Duration, ok func() error) {
	t.Helper()
	Must(t, harness.Until(context.Background(), limit, ok))
}

// MustConverge is like Until for a condition whose failure means lost data, a wrong answer or a
// broken invariant. The test is never retried.
func MustConverge(t testing.TB, limit time.Duration, ok func() error) {
	t.Helper()
	if err := harness.Until(context.Background(), limit, ok); err != nil {
		t.Fatal(err)
	}
}

// Must ends the test if err is not nil. After a timeout of the harness, the test may be retried.
func Must(t testing.TB, err error) {
	t.Helper()
	if errors.Is(err, harness.ErrTimeout) {
		testenv.TimedOut(t, "%v", err)
	}
	if err != nil {
		t.Fatal(err)
	}
}
