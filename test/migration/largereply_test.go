//go:build e2e

package migration

import (
	"errors"
	"strings"
	"testing"
	"time"

	"repld/test/support/cluster"
)

// A live import applies a command whatever the size of its reply, and the commands after it.
func TestFollowCommandWithLargeReply(t *testing.T) {
	a, old, ctx := startActive(t), newServer(t), t.Context()
	if out, err := replctl(t, a, "import", "redis://"+old.addr); err != nil {
		t.Fatal(out, err)
	}
	if err := errors.Join(
		old.RPush(ctx, "jobs", strings.Repeat("x", 100<<10), "second", "third").Err(),
		old.LPop(ctx, "jobs").Err(),
		old.LPop(ctx, "jobs").Err(),
		old.Set(ctx, "done", 1, 0).Err(),
	); err != nil {
		t.Fatal(err)
	}
	cluster.Until(t, time.Minute, func() error { return a.Redis().Get(ctx, "done").Err() })
	requireEqual(t, "after the pops", content(t, a.Redis()), content(t, old.Client))
}
