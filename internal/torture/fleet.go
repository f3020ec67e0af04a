package torture

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/redis/go-redis/v9"

	"repld/internal/operate/admin"
	"repld/internal/testutil/freeport"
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
	// addr returns a node's address. The default is a free loopback port.
	addr func(node string) string
	// peerAddr returns the address that node from uses to reach node to. The default is addr.
	peerAddr func(from, to string) string
	// wrap returns a prefix for a node's command line.
	wrap              func(node string) []string
	automatic         bool          // failover.mode
	defaultHeartbeats bool          // do not shorten the heartbeat intervals
	token             string        // the token section as YAML; "" for the default
	stall             time.Duration // limits.stall; 0 for the default
	cluster           string        // cluster name, default "torture"
	segment           string        // bytes of a log segment, default 1MiB
	secondGroup       bool          // also configure sideGroup
	extraConfig       string        // appended to every configuration
}

// node is one repld instance with its files and clients.
type node struct {
	name   string
	config string
	data   string
	client string // client socket path
	log    string
	addr   string
	admin  *admin.Client
	redis  *redis.Client
	proc   *process
	wrap   []string
}

// fleet is the nodes of one scenario.
type fleet struct {
	dir   string // configuration, logs
	socks string // socket directory, with a short path
	order []string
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

func newFleet(dir string, o Options, l fleetSpec) (*fleet, error) {
	socks, err := os.MkdirTemp("", "rt") // a socket's path has at most 107 bytes
	if err != nil {
		return nil, err
	}
	f := &fleet{dir: dir, socks: socks, order: l.nodes, nodes: map[string]*node{}}
	for _, name := range slices.Concat(l.nodes, l.spare) {
		n := &node{name: name, config: filepath.Join(dir, name+".yml"), data: filepath.Join(dir, name), log: filepath.Join(dir, name+".log")}
		if d := l.data[name]; d != "" {
			n.data = d
		}
		if l.addr != nil {
			n.addr = l.addr(name)
		} else if n.addr, err = freeAddr(); err != nil {
			return nil, err
		}
		if l.wrap != nil {
			n.wrap = l.wrap(name)
		}
		n.client = filepath.Join(socks, name+".sock")
		n.admin = admin.NewClient(filepath.Join(socks, name+".adm"))
		n.redis = redis.NewClient(clientOptions(n.client, 20*time.Second))
		f.nodes[name] = n
	}
	for _, n := range f.nodes {
		if err := os.WriteFile(n.config, []byte(f.configOf(n, o, l)), 0o644); err != nil {
			return nil, err
		}
	}
	return f, nil
}

// clientOptions returns client options with retries disabled.
func clientOptions(socket string, timeout time.Duration) *redis.Options {
	return &redis.Options{Network: "unix", Addr: socket, MaxRetries: -1, PoolSize: 1, DialTimeout: 2 * time.Second, ReadTimeout: timeout, WriteTimeout: timeout,
		DisableIdentity: true, Protocol: 2}
}

func (f *fleet) configOf(n *node, o Options, l fleetSpec) string {
	var b strings.Builder
	line := func(format string, args ...any) { fmt.Fprintf(&b, format+"\n", args...) }
	line("cluster: %s\nnode: %s\ndata: %s", cmp.Or(l.cluster, "torture"), n.name, n.data)
	if slices.Contains(l.spare, n.name) {
		line("join:")
		for _, o := range f.others(n.name) {
			line("  - %q", o.addr)
		}
	} else if len(l.nodes) > 1 {
		line("listen: %q", n.addr)
		line("peers:")
		for _, name := range f.order {
			addr := f.nodes[name].addr
			if l.peerAddr != nil && name != n.name {
				addr = l.peerAddr(n.name, name)
			}
			line("  - {name: %s, addr: %q}", name, addr)
		}
		line("sync: {k: %d}", l.k)
	}
	line("client: {socket: %s}\nadmin: {socket: %s}", n.client, strings.TrimSuffix(n.client, ".sock")+".adm")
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
		line("groups: [{name: default, wal: {retain: 512MiB}}, {name: %s, wal: {retain: 512MiB}, client: {socket: %s}}]", sideGroup, n.client+sideGroup)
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

// freeAddr returns a loopback address that is currently unused.
func freeAddr() (string, error) {
	l, err := freeport.Listen()
	if err != nil {
		return "", fmt.Errorf("find a free port: %w", err)
	}
	defer l.Close()
	return l.Addr().String(), nil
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

// start starts the node without waiting for it to answer.
func (n *node) start(bin string, env ...string) error {
	if n.proc.alive() {
		return fmt.Errorf("node %s is already running", n.name)
	}
	args := append(append([]string{}, n.wrap...), bin, "--config", n.config)
	p, err := launch(n.log, env, args...)
	if err != nil {
		return err
	}
	n.proc = p
	return nil
}

// status returns the node's local status.
func (n *node) status(ctx context.Context) (admin.NodeStatus, error) {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	c, err := n.admin.Status(ctx, true)
	if err != nil {
		return admin.NodeStatus{}, err
	}
	if len(c.Nodes) != 1 {
		return admin.NodeStatus{}, fmt.Errorf("local status has %d rows", len(c.Nodes))
	}
	return c.Nodes[0], nil
}

// close kills all nodes and releases their resources.
func (f *fleet) close() error {
	if f == nil {
		return nil
	}
	for _, n := range f.nodes {
		if n.proc.alive() {
			_ = n.proc.signal(syscall.SIGCONT)
			n.proc.kill()
		}
		n.admin.Close()
		_ = n.redis.Close()
	}
	return os.RemoveAll(f.socks)
}

// stop sends SIGTERM to all nodes and checks that they exit cleanly.
func (f *fleet) stop() error {
	var errs []error
	for _, name := range f.order {
		if n := f.nodes[name]; n.proc.alive() {
			errs = append(errs, n.proc.signal(syscall.SIGTERM))
		}
	}
	for _, name := range f.order {
		n := f.nodes[name]
		if n.proc == nil {
			continue
		}
		if err := n.proc.waitExit(60 * time.Second); err != nil {
			errs = append(errs, fmt.Errorf("node %s did not shut down cleanly: %w", name, err))
		} else if !n.proc.cmd.ProcessState.Success() {
			errs = append(errs, fmt.Errorf("node %s did not shut down cleanly: %v", name, n.proc.cmd.ProcessState))
		}
	}
	return errors.Join(errs...)
}
