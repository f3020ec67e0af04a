package sharded

import (
	"context"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"repld/internal/base/slots"
	"repld/test/support/cluster"
	"repld/test/support/cluster/harness"
)

// Limit is how long the cluster may take to recover, or to move a group.
const Limit = harness.RecoveryLimit

// Spec declares a cluster.
type Spec struct {
	Nodes   []harness.NodeSpec // nil = the data nodes a, b and c
	Shards  int                // as for replctl init; 0 turns cluster mode off
	Suspect time.Duration      // heartbeat.suspect; 0 = default
	Repld   string             // path of the binary, beside replctl; "" = that of cluster.Binary
	// ForwardListener sets client.forward_listen; only without cluster mode.
	ForwardListener bool
	// NoClientCertificates removes client.tls_ca.
	NoClientCertificates bool
	Archive              bool
	Network              harness.Network
	// Settings returns further changes to a node's configuration; it may be nil.
	Settings func(*harness.Node) harness.Settings
}

// Cluster is a running cluster. It ends with the test, and its files are kept if the test fails.
type Cluster struct {
	*cluster.Cluster
	Nodes  []*Node
	Groups []*Group

	t    testing.TB
	spec Spec
	old  *Cluster // the one that this cluster replaces, or nil
}

// Node is one repld process.
type Node struct {
	*cluster.Node
	t testing.TB
}

// Start starts a cluster and waits until it is healthy.
func Start(t testing.TB, spec Spec) *Cluster {
	t.Helper()
	return start(t, spec, nil)
}

func start(t testing.TB, spec Spec, old *Cluster) *Cluster {
	t.Helper()
	settings := func(n *harness.Node) harness.Settings {
		s := harness.Settings{}
		maps.Copy(s, cluster.WithSuspect(spec.Suspect)(n))
		if spec.NoClientCertificates {
			s["client.tls_ca"] = ""
		}
		if spec.Settings != nil {
			maps.Copy(s, spec.Settings(n))
		}
		return s
	}
	init := harness.Init{Shards: spec.Shards, Archive: spec.Archive, ForwardListener: spec.ForwardListener, Settings: settings}
	if old != nil {
		init.From = old.Cluster.Cluster
	}
	c := &Cluster{t: t, spec: spec, old: old}
	c.Cluster = cluster.Initialized(t, harness.Spec{Nodes: spec.Nodes, Repld: spec.Repld, Network: spec.Network, Init: init})
	for _, n := range c.Cluster.Nodes() {
		c.Nodes = append(c.Nodes, &Node{n, t})
	}
	for i, span := range slots.Split(len(c.Cluster.Groups)) {
		c.Groups = append(c.Groups, &Group{c.Cluster.Groups[i], c, slots.NewSet(span)})
	}
	return c
}

// AddNode starts one more data node, which runs no group yet.
func (c *Cluster) AddNode() *Node {
	c.t.Helper()
	n := &Node{c.Add(string(rune('a' + len(c.Nodes)))), c.t}
	c.Nodes = append(c.Nodes, n)
	c.WaitHealthy()
	return n
}

// RunningNode returns the first running node that is not among the given ones.
func (c *Cluster) RunningNode(except ...*Node) *Node {
	c.t.Helper()
	for _, n := range c.Nodes {
		if n.Alive() && !slices.Contains(except, n) {
			return n
		}
	}
	c.t.Fatal("no other node is running")
	return nil
}

// Client returns a go-redis client with the settings that the manual recommends.
func (c *Cluster) Client(user string) *redis.ClusterClient {
	c.t.Helper()
	u := c.User(user)
	client := redis.NewClusterClient(&redis.ClusterOptions{
		Addrs: c.Groups[0].Seeds(), Username: u.Name, Password: u.Password, TLSConfig: u.TLS,
		ClusterStateReloadInterval: time.Second, DialerRetries: 1, ReadTimeout: 15 * time.Second,
	})
	c.t.Cleanup(func() { _ = client.Close() })
	return client
}

// until repeats a request to the cluster until it succeeds.
func (c *Cluster) until(try func(context.Context) error) {
	c.t.Helper()
	cluster.Must(c.t, harness.UntilSlowly(c.t.Context(), Limit, func() error {
		ctx, cancel := context.WithTimeout(c.t.Context(), 10*time.Second)
		defer cancel()
		return try(ctx)
	}))
}

// PID returns the ID of the running process.
func (n *Node) PID() int { return n.Process().PID() }

// Replctl runs a command on this node and returns its output. Any goroutine may call it.
func (n *Node) Replctl(args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(n.t.Context(), Limit)
	defer cancel()
	return n.Node.Replctl(ctx, args...)
}
