//go:build e2e

package clients

import (
	"fmt"
	"maps"
	"slices"
	"testing"

	"repld/test/support/cluster"
	"repld/test/support/sharded"
	"repld/test/support/testenv"
)

// TestReshard runs unmodified cluster clients and a job queue while two shards become three, and
// then one. They know only the addresses of the first cluster, and must continue after each former
// cluster has been stopped. No acknowledged increment or job may be lost.
func TestReshard(t *testing.T) {
	counterPrograms := map[string][]string{
		"go-redis": golang(t, "go-redis-cluster"),
		"ioredis":  npm(t, "ioredis-cluster.cjs"),
	}
	if installed(t, interpreter, "-c", "import redis.cluster") {
		counterPrograms["redis-py"] = []string{interpreter, "py/redispy_cluster.py"}
	}
	old := sharded.Start(t, sharded.Spec{Shards: 2, Suspect: cluster.LenientSuspect})
	clients := newClusterClients(t, old, old.Groups[0])
	for name, argv := range counterPrograms {
		clients.startCounter(name, argv)
	}
	clients.startQueue("BullMQ", npm(t, "bullmq.cjs", "both"))
	clients.progress("the start")

	for _, shards := range testenv.Size([]int{3}, []int{3, 1}) {
		step := fmt.Sprintf("%d to %d shards", len(old.Groups), shards)
		next := old.StartTarget(shards)
		next.MustReshard("start")
		clients.progress("the copy from " + step)
		next.MustReshard("cut-over")
		pauses := clients.progress("the cut-over from " + step)
		for _, name := range slices.Sorted(maps.Keys(pauses)) {
			t.Logf("%s: longest pause of %-8s %s", step, name, pauses[name])
		}
		next.MustReshard("retire")
		for _, n := range old.Nodes {
			n.Kill()
		}
		clients.progress("the end of the old cluster")
		old = next
	}
	clients.c = old
	clients.checkNothingLost()
}
