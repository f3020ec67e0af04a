//go:build e2e

package e2e

import (
	"context"
	"encoding/json"
	"fmt"
	"regexp"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"repld/internal/operate/admin"
	"repld/test/support/cluster"
)

// R31, R32: a restore in place completes although the standby has a lease. The standby then returns
// no value of the replaced history, and gets a lease in the restored one.
func TestStandbyLeaseAcrossRestore(t *testing.T) {
	t.Parallel()
	s := newTwoShards(t)
	for _, node := range []string{"a", "b", "c"} {
		s.edit(node, "  forward: on", "  standby_lease: true\n  forward: on", "sync: {k: 2, policy: shrink}\n")
		s.start(node)
	}
	s.await("b", 0, "slots status", "")
	s.await("b", 0, "switchover a --group g1", "")
	ctx := t.Context()
	standby := redis.NewClient(&redis.Options{
		Network: "unix", Addr: s.file("b", "g1.sock"), Username: "app", Password: s.password("app"),
		OnConnect: func(ctx context.Context, c *redis.Conn) error { return c.ReadOnly(ctx).Err() },
	})
	defer standby.Close()
	localReads := func() string {
		return standby.InfoMap(ctx, "repld").Item("Repld", "standby_local_reads")
	}
	writeAndReadLocally := func(value string) {
		cluster.Must(t, s.client().Set(ctx, "b", value, 0).Err())
		cluster.Until(t, time.Minute, func() error {
			before := localReads()
			got, err := standby.Get(ctx, "b").Result()
			if err == nil && got != value {
				t.Fatalf("the standby returns %q after %q was acknowledged", got, value)
			}
			if err == nil && localReads() == before {
				return fmt.Errorf("the read was forwarded; %q were local", before)
			}
			return err
		})
	}
	writeAndReadLocally("good")
	s.ctl("a", 0, "backup create --group g1")
	out, err := s.try("a", 0, "status g1 -o json")
	cluster.Must(t, err)
	var status admin.ClusterStatus
	cluster.Must(t, json.Unmarshal([]byte(out), &status))
	target := max(status.Nodes[0].Committed, status.Nodes[1].Committed, status.Nodes[2].Committed)
	writeAndReadLocally("replaced")
	out = s.restoreG1("a", 0, fmt.Sprint("--force --to-lsn ", target), "gave up")
	s.ctl("a", 0, "salvage give-up "+regexp.MustCompile(`salvage apply (\S+)`).FindStringSubmatch(out)[1])
	writeAndReadLocally("restored")
}
