package torture

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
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
	automatic         bool          // failover.mode
	defaultHeartbeats bool          // do not shorten the heartbeat intervals
	token             string        // the token section as YAML; "" for the default
	stall             time.Duration // limits.stall; 0 for the default
	cluster           string        // cluster name, default "torture"
	segment           string        // bytes of a log segment, default 1MiB
	secondGroup       bool          // also configure sideGroup
	extraConfig       string        // appended to every configuration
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
const baseSettings = `insecure: true
wal: {segment_size: 1MiB, retain: 512MiB, memory_tail: 1MiB}
state: {memtable: 1MiB, cache: 8MiB}
limits: {commit_timeout: 3s}
`

// fastHeartbeats detects failures sooner than the defaults, so that a short test has more rounds.
const fastHeartbeats = "heartbeat: {interval: 50ms, epochs: 100ms}\n"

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
		if err := n.WriteConfig(f.configOf(n, l)); err != nil {
			return nil, errors.Join(err, f.close())
		}
	}
	return f, nil
}

// clientOptions returns client options with retries disabled.
func clientOptions(socket string, timeout time.Duration) *redis.Options {
	return &redis.Options{Network: "unix", Addr: socket, MaxRetries: -1, PoolSize: 1, DialTimeout: 2 * time.Second, ReadTimeout: timeout, WriteTimeout: timeout,
		DisableIdentity: true, Protocol: 2}
}

func (f *fleet) configOf(n *node, l fleetSpec) string {
	var b strings.Builder
	line := func(format string, args ...any) { fmt.Fprintf(&b, format+"\n", args...) }
	line("cluster: %s\nnode: %s\ndata: %s", cmp.Or(l.cluster, "torture"), n.Name, n.Dir)
	if slices.Contains(l.spare, n.Name) {
		line("join:")
		for _, o := range f.others(n.Name) {
			line("  - %q", o.Addr)
		}
	} else if len(l.nodes) > 1 {
		line("listen: %q", n.Addr)
		line("peers:")
		for _, name := range f.order {
			addr := f.nodes[name].Addr
			if l.peerAddr != nil && name != n.Name {
				addr = l.peerAddr(n.Name, name)
			}
			line("  - {name: %s, addr: %q}", name, addr)
		}
		line("sync: {k: %d}", l.k)
	}
	line("client: {socket: %s}\nadmin: {socket: %s}", n.Socket, n.AdminSocket())
	b.WriteString(baseSettings)
	if !l.defaultHeartbeats {
		b.WriteString(fastHeartbeats)
	}
	if l.token != "" {
		line("token: %s", l.token)
	}
	if l.automatic {
		line("failover: {mode: automatic, backoff: 0s}")
	}
	if l.secondGroup {
		line("groups: [{name: default, wal: {retain: 512MiB}}, {name: %s, wal: {retain: 512MiB}, client: {socket: %s}}]", sideGroup, n.Socket+sideGroup)
	}
	b.WriteString(l.extraConfig)
	text := b.String()
	if l.segment != "" {
		text = strings.Replace(text, "segment_size: 1MiB", "segment_size: "+l.segment, 1)
	}
	if l.stall > 0 {
		text = strings.Replace(text, "commit_timeout: 3s", "commit_timeout: 3s, stall: "+l.stall.String(), 1)
	}
	return text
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
