package cluster

import (
	"context"
	"errors"
	"testing"
	"time"

	"repld/test/support/cluster/harness"
	"repld/test/support/testenv"
)

// Until calls ok until that returns nil. After limit the test fails with the last error, and is not
// retried.
func Until(t testing.TB, limit time.Duration, ok func() error) {
	t.Helper()
	Must(t, harness.Until(context.Background(), limit, ok))
}

// Must ends the test if err is not nil.
func Must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// mustStartNew is like [Must] for the first start of a cluster. It has had no fault yet, so the
// test may be retried after a timeout.
func mustStartNew(t testing.TB, err error) {
	t.Helper()
	if errors.Is(err, harness.ErrTimeout) {
		testenv.SetupFailed(t, "%v", err)
	}
	Must(t, err)
}
