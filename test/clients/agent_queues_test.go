//go:build e2e

package clients

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"strconv"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"repld/test/support/cluster"
	"repld/test/support/cluster/harness"
	"repld/test/support/testenv"
)

// nodeFault is something that happens to one node of a cluster in network namespaces.
type nodeFault struct {
	name       string
	ofStandby  bool
	planned    bool
	begin, end func(*cluster.Node)
}

// nodeFaults returns each fault, first of the active and then of a standby.
func nodeFaults(t *testing.T, c *cluster.Cluster) []nodeFault {
	// The agents still reach a node that is cut from its peers.
	peerLinks := func(change func(n, peer *cluster.Node) error) func(*cluster.Node) {
		return func(n *cluster.Node) {
			for _, peer := range c.Others(n.Name) {
				cluster.Must(t, change(n, peer))
				cluster.Must(t, change(peer, n))
			}
		}
	}
	cut := peerLinks(func(n, peer *cluster.Node) error { return n.Machine.Block(peer.Machine) })
	mend := peerLinks(func(n, peer *cluster.Node) error { return n.Machine.Unblock(peer.Machine) })
	faults := []nodeFault{
		{name: "kill", begin: (*cluster.Node).Kill, end: (*cluster.Node).Start},
		{name: "freeze", begin: (*cluster.Node).Pause, end: (*cluster.Node).Resume},
		{name: "power-off", begin: (*cluster.Node).PowerOff, end: (*cluster.Node).PowerOn},
		{name: "cut", begin: cut, end: mend},
		{name: "stop", planned: true, begin: (*cluster.Node).Stop, end: (*cluster.Node).Start},
	}
	for _, f := range faults {
		f.name, f.ofStandby = f.name+" of a standby", true
		faults = append(faults, f)
	}
	return append(faults, nodeFault{
		name: "switchover", planned: true,
		begin: func(n *cluster.Node) { n.MustSwitchover("") }, end: func(*cluster.Node) {},
	})
}

// TestAgentsRunEachJobOnce has producers and Celery's callers on one agent, and all workers on
// another. They have no credentials, and their default timeouts and retries. Whichever node fails,
// no producer gets an error, each job runs once, and Celery gets every result. A planned change
// closes no subscriber, and one of keyspace events keeps no old value. AGENT_FAULTS is the number
// of faults; the default is one of each kind. Before them, the workers' machine loses its network
// for 20 s, and with AGENT_FAULTS also for 4 minutes.
//
// Faults: P1 (SIGKILL of any node under job queues that use agents)
func TestAgentsRunEachJobOnce(t *testing.T) {
	testenv.Long(t)
	libraries := queueLibraries(t)
	if _, ok := libraries["Celery"]; !ok {
		return
	}
	c := cluster.Initialized(t, harness.Spec{Network: harness.Namespaces})
	faults := nodeFaults(t, c)
	count, err := strconv.Atoi(cmp.Or(os.Getenv("AGENT_FAULTS"), strconv.Itoa(len(faults))))
	cluster.Must(t, err)
	front, back := c.StartAgent(c.UserFolder("app")), c.StartAgent(c.UserFolder("app"))
	outages := []time.Duration{20 * time.Second}
	if os.Getenv("AGENT_FAULTS") != "" {
		outages = append(outages, 4*time.Minute)
	}
	route := followRoute(t, c.Connect(back.OverSocket()))
	t.Run("no network", func(t *testing.T) { loseNetwork(t, c, libraries["Celery"], back, outages) })
	t.Setenv("NO_JOB_FAILS", "1")
	apps := startProducers(t, libraries, c.Dir, front.Socket)
	apps.startWorkers(back.Socket)
	const ownDatabase = "?virtual_host=1" // or the other Celery worker would take these tasks
	results := startCeleryCallers(t, c.Dir, back.Socket+ownDatabase, front.Socket+ownDatabase)
	goOn := func(after string) {
		apps.progress(t, after, 5)
		results.await(t, 1)
	}
	goOn("the start")
	client := c.Connect(front.OverSocket())
	for i := range count {
		f := faults[i%len(faults)]
		c.WaitHealthy()
		victim, before := c.WaitActive(0, limit)
		if f.ofStandby {
			victim = c.Others(victim.Name)[i%2]
		}
		t.Logf("fault %d: %s, node %s, epoch %d", i+1, f.name, victim.Name, before.Epoch)
		checkSubscriber := subscribeToAll(t, client)
		route.changeDuring(t, client, func() { f.begin(victim) })
		if !f.ofStandby {
			c.WaitActive(before.Epoch, limit, victim.Name)
		}
		goOn(f.name)
		if err := checkSubscriber(); err != nil && f.planned {
			t.Errorf("subscriber after fault %d (%s): %v", i+1, f.name, err)
		}
		f.end(victim)
	}
	goOn("the last fault")
	apps.drain(t)
	for name, q := range apps.jobQueues {
		if err := q.checkExact(); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
	t.Logf("over %d faults: %d results of Celery, %d subscriptions to keyspace events",
		count, results.total.Load(), route.rereads.Load())
}

// subscribeToAll subscribes to every channel. check ends that, and returns an error unless the same
// connection has received a message that check has published.
func subscribeToAll(t *testing.T, client *redis.Client) (check func() error) {
	subscriber := client.PSubscribe(t.Context(), "*")
	_, err := subscriber.ReceiveTimeout(t.Context(), limit)
	cluster.Must(t, err)
	return func() error {
		defer subscriber.Close()
		ctx, cancel := context.WithTimeout(t.Context(), limit)
		defer cancel()
		if err := client.Publish(ctx, "end", "").Err(); err != nil {
			return fmt.Errorf("publish: %w", err)
		}
		for {
			if message, err := subscriber.ReceiveMessage(ctx); err != nil || message.Channel == "end" {
				return err
			}
		}
	}
}
