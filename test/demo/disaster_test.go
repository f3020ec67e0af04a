//go:build e2e

package demo

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"repld/internal/base/plural"
	"repld/test/support/cluster"
	"repld/test/support/sharded"
	"repld/test/support/testenv"
)

// TestDisasterDemo is make demo-disaster. All machines of a cluster are destroyed and restored, and
// its application continues with the same client (R26, R31).
func TestDisasterDemo(t *testing.T) {
	testenv.OptIn(t, "DEMO", "run the demonstration, as make demo-disaster does")
	for _, shards := range []int{1, 3} {
		t.Run(fmt.Sprint(shards), func(t *testing.T) { survive(t, shards) })
	}
}

// disaster is a cluster and its application, which numbers its orders.
type disaster struct {
	timeline
	t       *testing.T
	cluster *sharded.Cluster
	client  *redis.ClusterClient
	acked   int
}

func survive(t *testing.T, shards int) {
	d := &disaster{timeline: timeline{time.Now()}, t: t}
	title("A cluster with %s, and an application that uses TLS", plural.Count(uint64(shards), "shard"))
	d.cluster = sharded.Start(t, sharded.Spec{Shards: shards, Archive: true, Suspect: cluster.LenientSuspect})
	d.client = d.cluster.Client("app")
	d.write(1000)
	d.replctl(d.cluster.Nodes[0], "backup create")
	d.write(1000)
	d.awaitArchive()
	archived := d.acked
	d.write(100)
	d.say("%d writes are acknowledged; the archive is known to have the first %d", d.acked, archived)

	title("All machines are destroyed; only the archive and the folder of replctl init are left")
	for _, n := range d.cluster.Nodes {
		n.Kill()
	}
	for _, n := range d.cluster.Nodes {
		cluster.Must(t, os.RemoveAll(n.Dir))
	}
	began := time.Now()
	d.restore()
	acked := d.acked
	lostArchived, lost := d.countMissing(archived), d.countMissing(acked)
	d.write(100)
	recovery := time.Since(began).Round(100 * time.Millisecond)
	d.say("the unchanged application reads its keys, and writes again")

	title("The restored cluster survives a failover")
	active := d.cluster.Groups[0].Active()
	active.Kill()
	d.write(100)
	d.say("kill -9 of %s; %s has taken over", active.Name, d.cluster.Groups[0].Active().Name)
	lostLater := d.countMissing(d.acked) - lost
	fmt.Printf("\nshards=%d recovery=%v acked=%d lost=%d lost_archived=%d lost_in_failover=%d\n",
		shards, recovery, acked, lost, lostArchived, lostLater)
	if lostArchived != 0 || lostLater != 0 {
		t.Fail()
	}
}

// restore runs the commands of the manual.
func (d *disaster) restore() {
	for _, n := range d.cluster.Nodes {
		d.replctl(n, "restore "+n.Dir+" --whole-cluster --latest")
	}
	for _, n := range d.cluster.Nodes {
		cluster.Must(d.t, n.Launch()) // a restored node opens its copy only once the others answer
	}
	d.replctl(d.cluster.Nodes[0], "wait --nodes")
	d.replctl(d.cluster.Nodes[0], "backup create")
}

func (d *disaster) replctl(n *sharded.Node, command string) {
	d.t.Helper()
	d.say("%s# replctl %s", n.Name, command)
	out, err := n.Replctl(append(strings.Fields(command), "--config", n.ConfigFile)...)
	cluster.Must(d.t, err)
	show(out)
}

func orderKey(n int) string { return fmt.Sprint("order:", n) }

// write stores more orders, and repeats each until it is acknowledged.
func (d *disaster) write(count int) {
	for range count {
		cluster.Until(d.t, waitLimit, func() error {
			return d.client.Set(d.t.Context(), orderKey(d.acked), d.acked, 0).Err()
		})
		d.acked++
	}
}

func (d *disaster) countMissing(orders int) (missing int) {
	for n := range orders {
		cluster.Until(d.t, waitLimit, func() error {
			value, err := d.client.Get(d.t.Context(), orderKey(n)).Int()
			if errors.Is(err, redis.Nil) || (err == nil && value != n) {
				missing++
				return nil
			}
			return err
		})
	}
	return missing
}

func (d *disaster) awaitArchive() {
	for _, g := range d.cluster.Groups {
		cluster.Until(d.t, waitLimit, func() error {
			group := d.cluster.Contact(g.Group).Group // empty if it is the only one
			s, err := g.Active().ForGroup(group).Status(d.t.Context())
			if err == nil && s.Archive.Archived != s.Durable {
				err = fmt.Errorf("group %s has archived %s of %s", g.Name, s.Archive.Archived, s.Durable)
			}
			return err
		})
	}
}
