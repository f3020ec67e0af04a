package clientfleet

import (
	"context"
	"slices"

	"repld/test/support/cluster/harness"
)

// Repld implements [Servers] for an initialized cluster with [harness.Init.ForwardListener].
type Repld struct {
	Cluster *harness.Cluster
	User    harness.User
}

// dataNodes returns the standbys, and then the active.
func (r Repld) dataNodes(active int) []*harness.Node {
	nodes := slices.Concat(r.Cluster.Nodes[active+1:], r.Cluster.Nodes[:active+1])
	return slices.DeleteFunc(nodes, func(n *harness.Node) bool { return n.Witness })
}

// Routes returns the client port, Sentinel, and the forwarding port and the socket of a standby.
func (r Repld) Routes(active int) []Route {
	direct := Route{Name: "TLS", User: r.User}
	sentinel := Route{Name: "Sentinel", User: r.User, Master: harness.ClusterName}
	forward := Route{Name: "the forwarding port", User: r.User, Forwards: true}
	for _, n := range r.dataNodes(active) {
		direct.Addrs = slices.Insert(direct.Addrs, 0, n.TCP)
		forward.Addrs = append(forward.Addrs, n.ForwardAddr)
	}
	for _, n := range r.Cluster.Nodes {
		sentinel.Addrs = append(sentinel.Addrs, n.SentinelAddr)
	}
	return []Route{direct, sentinel, forward, r.StandbySocket(active)}
}

// StandbySocket returns the route of an application on a standby's host, which has no other.
func (r Repld) StandbySocket(active int) Route {
	return Route{Name: "a socket", User: r.User, Forwards: true, Addrs: []string{r.dataNodes(active)[0].Socket}}
}

// WaitHealthy implements [Servers].
func (r Repld) WaitHealthy(ctx context.Context) (int, error) {
	if err := r.Cluster.WaitHealthy(ctx); err != nil {
		return 0, err
	}
	active, _, err := r.Cluster.WaitActive(ctx, 0, harness.RecoveryLimit)
	return slices.Index(r.Cluster.Nodes, active), err
}

// Failovers returns the epoch, so it also counts a promotion that failed.
func (r Repld) Failovers(ctx context.Context) (int, error) {
	_, status, err := r.Cluster.WaitActive(ctx, 0, harness.RecoveryLimit)
	return int(status.Epoch), err
}

// Kill implements [Servers].
func (r Repld) Kill(_ context.Context, server int) error { return r.Cluster.Nodes[server].Kill() }

// Start implements [Servers].
func (r Repld) Start(ctx context.Context, server int) error {
	return r.Cluster.Nodes[server].Start(ctx)
}

// Restart implements [Servers]. An active switches over by itself when it is stopped.
func (r Repld) Restart(ctx context.Context, server int) error {
	return r.Cluster.Nodes[server].Restart(ctx)
}

// Switchover implements [Servers].
func (r Repld) Switchover(ctx context.Context, active int) error {
	_, err := r.Cluster.Nodes[active].Replctl(ctx, "switchover", r.dataNodes(active)[0].Name)
	return err
}
