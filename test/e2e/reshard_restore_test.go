//go:build e2e

package e2e

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"repld/internal/operate/admin"
	"repld/test/support/cluster"
	"repld/test/support/sharded"
)

// A shard of a retired cluster stays closed when it is restored in place to before the reshard. Its
// state then has no mark, and the new cluster no longer calls it.
func TestRestoreInPlaceKeepsSeal(t *testing.T) {
	t.Parallel()
	old := sharded.Start(t, sharded.Spec{Shards: 2, Archive: true, Suspect: cluster.LenientSuspect})
	group := old.Groups[0]
	key, node := group.Key("k"), group.Active()
	must := func(out string, err error) string {
		t.Helper()
		if err != nil {
			t.Fatalf("%v\n%s", err, out)
		}
		return out
	}
	cluster.Must(t, old.Client("app").Set(t.Context(), key, "old", 0).Err())
	must(node.Replctl("backup", "create", "--group", group.Name))
	var before admin.ClusterStatus
	cluster.Must(t, json.Unmarshal([]byte(must(node.Replctl("status", group.Name, "-o", "json"))), &before))
	row := before.Nodes[slices.IndexFunc(before.Nodes, func(n admin.NodeStatus) bool { return n.Node == before.Active })]

	next := old.StartTarget(1)
	for _, step := range []string{"start", "cut-over", "retire"} {
		next.MustReshard(step)
	}
	must(node.Replctl("restore", "--in-place", "--force", "--group", group.Name, "--to-lsn", fmt.Sprint(row.Committed), "--config", node.Config()))

	for _, member := range group.Members() {
		e := member.OverTLS(old.User("app"))
		e.Addr = group.Addr(member)
		if err := old.Connect(e).Set(t.Context(), key, "lost", 0).Err(); !strings.Contains(fmt.Sprint(err), "has moved") {
			t.Errorf("a write at %s after the restore: %v", member.Name, err)
		}
	}
	must(old.Reshard("release", "--allow-data-loss"))
	cluster.Until(t, sharded.Limit, func() error {
		if got, err := old.Client("app").Get(t.Context(), key).Result(); got != "old" {
			return fmt.Errorf("after the release, the key is %q: %v", got, err)
		}
		return nil
	})
}
