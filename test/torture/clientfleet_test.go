//go:build e2e

package torture

import (
	"slices"
	"testing"

	"repld/test/support/clientfleet"
	"repld/test/support/cluster"
	"repld/test/support/cluster/harness"
	"repld/test/support/testenv"
)

// TestClientFleet is the small form of make bench-fleet, and checks R29 and R1 by counts.
func TestClientFleet(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	c := cluster.Initialized(t, harness.Spec{
		Nodes: harness.Hot("a", "b", "c"),
		Init:  harness.Init{ForwardListener: true, Settings: cluster.WithSuspect(cluster.LenientSuspect)},
	})
	servers := clientfleet.Repld{Cluster: c.Cluster, User: c.User("app")}
	active, err := servers.WaitHealthy(ctx)
	cluster.Must(t, err)
	before, err := servers.Failovers(ctx)
	cluster.Must(t, err)
	clients := startClientFleet(t, clientfleet.Mix(280, servers.Routes(active)))
	if stats := clients.TakeStats(); stats.Resets > 0 {
		t.Errorf("while the clients connected: %+v", stats)
	}
	for i, event := range clientfleet.Events() {
		t.Log(event.Name)
		cluster.Must(t, event.Cause(ctx, servers, active))
		cluster.Must(t, clients.AwaitServed(ctx))
		active, err = event.Recover(ctx, servers, active)
		cluster.Must(t, err)
		if now, err := servers.Failovers(ctx); err != nil || now-before != i+1 {
			t.Fatalf("%d failovers after %d events: %v", now-before, i+1, err)
		}
	}
	verifyClientFleet(t, clients)
}

// TestSerialBesideFleet is serial-init of [TestSerial] beside 2,000 more clients, each of which
// must be served after each fault (R29).
func TestSerialBesideFleet(t *testing.T) {
	testenv.Long(t)
	topology := oneGroup
	topology.fleetSize = 2000
	topology.minRounds = len(topology.faults)
	budget, seed := serialBudgetAndSeed(t)
	runSerialInit(t, topology, serialBinaries(t), budget, seed)
}

// startFleet starts the additional clients of the topology. It returns nil if there are none.
func (r *initRun) startFleet() *clientfleet.Fleet {
	if r.fleetSize == 0 {
		return nil
	}
	servers := clientfleet.Repld{Cluster: r.Cluster.Cluster.Cluster, User: r.User("app")}
	routes := servers.Routes(slices.Index(r.Nodes, r.Groups[0].Active()))
	return startClientFleet(r.t, clientfleet.Mix(r.fleetSize, routes))
}

func startClientFleet(t *testing.T, mix []clientfleet.Client) *clientfleet.Fleet {
	t.Helper()
	clients, err := clientfleet.Start(t.Context(), mix)
	cluster.Must(t, err)
	t.Cleanup(clients.Stop)
	cluster.Must(t, clients.AwaitServed(t.Context()))
	return clients
}

func verifyClientFleet(t *testing.T, clients *clientfleet.Fleet) {
	t.Helper()
	writes, err := clients.Verify(t.Context())
	if err != nil || writes.Acked == 0 || writes.Lost > 0 || writes.Duplicated > 0 {
		t.Errorf("the writes of the fleet: %+v, %v", writes, err)
	}
}
