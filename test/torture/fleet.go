package torture

import (
	"cmp"
	"errors"
	"slices"
	"time"

	"github.com/redis/go-redis/v9"

	"repld/test/support/cluster/harness"
)

// fleetSpec describes the nodes of a scenario.
type fleetSpec struct {
	nodes []string
	k     int
	// spare lists nodes that join later. They are not started, and no other configuration names
	// them.
	spare []string
	// data overrides a node's data directory.
	data map[string]string
	// addr overrides a node's address, which is otherwise a free loopback port.
	addr map[string]string
	// peerAddr returns the address that node from uses to reach node to. The default is addr.
	peerAddr          func(from, to string) string
	network           harness.Network
	automatic         bool             // failover.mode
	defaultHeartbeats bool             // do not shorten the heartbeat intervals
	secondGroup       bool             // also configure sideGroup
	settings          harness.Settings // further changes to every configuration
}

// node is a node of the harness, with a client on its socket.
type node struct {
	*harness.Node
	redis *redis.Client
}

func newNode(n *harness.Node) *node {
	return &node{n, redis.NewClient(clientOptions(n.Socket, 20*time.Second))}
}

// fleet is the nodes of one scenario.
type fleet struct {
	*harness.Cluster
	order []string // the members
	nodes map[string]*node
}

// baseSettings uses small limits, so that segments rotate, memtables flush and timeouts expire
// within a short test.
var baseSettings = harness.Settings{
	"cluster":               "torture",
	"insecure":              true,
	"wal.segment_size":      "1MiB",
	"wal.retain":            "512MiB",
	"wal.memory_tail":       "1MiB",
	"state.memtable":        "1MiB",
	"state.cache":           "8MiB",
	"limits.commit_timeout": "3s",
}

// newFleet writes the configurations of the nodes into dir. It starts no process.
func newFleet(dir, repld string, l fleetSpec) (*fleet, error) {
	c, err := harness.New(harness.Spec{
		Nodes: harness.Hot(slices.Concat(l.nodes, l.spare)...), Repld: repld, Dir: dir, Network: l.network,
	})
	if err != nil {
		return nil, err
	}
	f := &fleet{Cluster: c, order: l.nodes, nodes: map[string]*node{}}
	for _, n := range c.Nodes {
		n.Dir, n.Addr = cmp.Or(l.data[n.Name], n.Dir), cmp.Or(l.addr[n.Name], n.Addr)
		f.nodes[n.Name] = newNode(n)
	}
	for _, n := range f.nodes {
		if err := f.writeConfig(n, l); err != nil {
			return nil, errors.Join(err, f.close())
		}
	}
	return f, nil
}

// clientOptions returns client options with retries disabled.
func clientOptions(socket string, timeout time.Duration) *redis.Options {
	return &redis.Options{
		Network: "unix", Addr: socket, MaxRetries: -1, PoolSize: 1, DisableIdentity: true, Protocol: 2,
		DialTimeout: 2 * time.Second, ReadTimeout: timeout, WriteTimeout: timeout,
	}
}

func (f *fleet) writeConfig(n *node, l fleetSpec) error {
	s := harness.Settings{}
	if !l.defaultHeartbeats { // failures are detected sooner, so that a short test has more rounds
		s["heartbeat.interval"], s["heartbeat.epochs"] = "50ms", "100ms"
	}
	if l.automatic {
		s["failover.mode"], s["failover.backoff"] = "automatic", "0s"
	}
	if l.secondGroup {
		s["groups"] = []harness.Settings{
			{"name": "default", "wal.retain": "512MiB"},
			{"name": sideGroup, "wal.retain": "512MiB", "client.socket": n.Socket + sideGroup},
		}
	}
	return n.WriteConfig(baseSettings, f.membership(n, l), s, l.settings)
}

// membership returns the settings with which n finds the other nodes.
func (f *fleet) membership(n *node, l fleetSpec) harness.Settings {
	members := f.members()
	if slices.Contains(l.spare, n.Name) {
		return harness.Join(slices.DeleteFunc(members, func(m *harness.Node) bool { return m == n.Node })...)
	}
	if len(members) == 1 {
		return nil
	}
	for i, m := range members {
		if l.peerAddr != nil && m != n.Node {
			members[i] = &harness.Node{Name: m.Name, Addr: l.peerAddr(n.Name, m.Name)}
		}
	}
	s := harness.Peers(members...)
	s["listen"], s["sync.k"] = n.Addr, l.k
	return s
}

// others returns all nodes except the named one.
func (f *fleet) others(name string) (list []*node) {
	for _, n := range f.order {
		if n != name {
			list = append(list, f.nodes[n])
		}
	}
	return list
}

// close kills all nodes and releases their resources.
func (f *fleet) close() error {
	if f == nil {
		return nil
	}
	for _, n := range f.nodes {
		_ = n.redis.Close()
	}
	return f.Close()
}

// stop sends SIGTERM to all members and checks that they exit cleanly.
func (f *fleet) stop() error { return harness.StopTogether(f.members()...) }

func (f *fleet) members() (members []*harness.Node) {
	for _, name := range f.order {
		members = append(members, f.nodes[name].Node)
	}
	return members
}
