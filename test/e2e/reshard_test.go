//go:build e2e

package e2e

import (
	"errors"
	"os/exec"
	"strings"
	"testing"

	"repld/test/support/cluster"
	"repld/test/support/sharded"
)

// TestReshardCommands takes the operator's steps from a cluster without cluster mode to two shards,
// and each way back.
func TestReshardCommands(t *testing.T) {
	t.Parallel()
	const refused = 5
	old := sharded.Start(t, sharded.Spec{Suspect: cluster.LenientSuspect})
	fresh := old.StartTarget(2)
	ctx, client := t.Context(), old.Connect(old.Groups[0].Active().OverTLS(old.User("app")))
	cluster.Must(t, client.MSet(ctx, "cart", "apples", "stock", "pears").Err())
	expectReshard(t, old, "status", 0, "takes part in no reshard")

	cluster.Must(t, client.Do(ctx, "COPY", "cart", "cart", "DB", 1).Err())
	expectReshard(t, fresh, "start --plan", refused, "1 key in database 1")
	expectReshard(t, fresh, "start", refused, "1 key in database 1")
	cluster.Must(t, client.Del(ctx, "cart").Err())
	inOtherDatabase := client.Conn()
	cluster.Must(t, errors.Join(inOtherDatabase.Select(ctx, 1).Err(), inOtherDatabase.Move(ctx, "cart", 0).Err(), inOtherDatabase.Select(ctx, 0).Err()))
	expectReshard(t, fresh, "start --plan", 0, "to shop-new (2 shards)")
	expectReshard(t, fresh, "start --plan --credentials /nowhere", 2, "/nowhere")

	expectReshard(t, fresh, "start", 0, "has caught up")
	expectReshard(t, old, "status", 0, "attached")
	expectReshard(t, fresh, "release", refused, "replctl reshard abort")
	expectReshard(t, fresh, "abort", 0, "the reshard is aborted")
	expectReshard(t, old, "status", 0, "takes part in no reshard")

	expectReshard(t, fresh, "start --rate 10MiB -o json", 0, `"caught_up": true`)
	expectReshard(t, fresh, "check", 0, "all slots are equal")
	expectReshard(t, fresh, "status", 0, "check: passed")
	for range 2 {
		expectReshard(t, fresh, "cut-over --max-pause 1m", 0, "cut-over complete")
	}
	if got, err := fresh.Client("app").Get(ctx, "cart").Result(); got != "apples" {
		t.Fatalf("the new cluster has %q, %v", got, err)
	}
	if err := client.Set(ctx, "cart", "late", 0).Err(); err == nil || !strings.Contains(err.Error(), "has moved to the cluster shop-new") {
		t.Fatalf("a write to the old cluster: %v", err)
	}
	expectReshard(t, fresh, "abort", refused, "has opened")
	expectReshard(t, old, "release", refused, "--allow-data-loss")
	expectReshard(t, fresh, "retire", 0, "shop is retired")
	expectReshard(t, old, "status", 0, "retired")

	for _, n := range fresh.Nodes {
		n.Kill()
	}
	expectReshard(t, old, "release --allow-data-loss", 0, "serving")
	if got, err := old.Connect(old.Groups[0].Active().OverTLS(old.User("app"))).Get(ctx, "cart").Result(); got != "apples" {
		t.Fatalf("the released cluster has %q, %v", got, err)
	}
}

// expectReshard runs replctl reshard, and requires an exit code and a part of the output.
func expectReshard(t *testing.T, c *sharded.Cluster, line string, code int, text string) {
	t.Helper()
	out, err := c.Reshard(strings.Fields(line)...)
	t.Logf("replctl reshard %s\n%s", line, out)
	got := 0
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		got = exit.ExitCode()
	} else {
		cluster.Must(t, err)
	}
	if got != code || !strings.Contains(out, text) {
		t.Fatalf("exit code %d, want %d and %q", got, code, text)
	}
}
