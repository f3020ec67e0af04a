// Package cluster starts test clusters from a declarative Spec, either as processes of the real
// binaries or in process.
package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"repld/internal/operate/admin"
	"repld/internal/testutil/freeport"
	"repld/internal/testutil/testenv"
	"repld/wal"
)

// Spec declares a cluster.
type Spec struct {
	Nodes []NodeSpec
	K     int // sync k of every node
	// failover.mode automatic, with a token store that the nodes share.
	Automatic bool
	// The token section in YAML flow style, such as {store: raft}; the default depends on Automatic
	// (processes only).
	Token string
	// sync.shrink_after, 0 = default; needs a shared token store (processes only).
	Shrink time.Duration
	// Extra YAML lines for the failover section, indented by two spaces (processes only).
	Failover string
	// heartbeat.suspect with Automatic; 0 = LenientSuspect, or the default in benchmarks (processes
	// only).
	Suspect time.Duration
	// Extra YAML lines for the client section, indented by two spaces (processes only).
	Client       string
	RedisVersion string // client.redis_version (in process only)
	StandbyReads bool   // standbys serve reads
	// Path of the Sentinel API's certificate, FILE.crt; the key must be in FILE.key.
	SentinelTLS string
	// Clients reach each node over TCP too, and each node serves the Sentinel API for the group
	// "test".
	Sentinel bool
	// Each node serves health and metrics over HTTP; only for processes.
	Web bool
	// Standbys forward the commands of clients on their sockets to the active.
	Forward bool
	// Log segment size in bytes; 0 = 4 MiB, or the default in benchmarks.
	Segment int64
	Retain  int64         // log budget in bytes, 0 = default
	Commit  time.Duration // commit timeout, 0 = default
	Stall   time.Duration // stall limit, 0 = default
	// Returns extra lines for a node's configuration (processes only).
	ExtraConfig func(*Node) string
	Group       string // the group to address if ExtraConfig lists no default group
	// Disables TLS between nodes, for proxies that inspect the traffic.
	Plain bool
}

// LenientSuspect is a heartbeat timeout that a busy machine does not trigger. A node that is killed
// or shut down is still detected immediately.
const LenientSuspect = 4 * time.Second

// NodeSpec declares a node.
type NodeSpec struct {
	Name  string
	Delay time.Duration // apply delay; 0 for a hot standby
	// Witness makes the node a witness (processes only). Methods such as MustPromote do not apply
	// to it.
	Witness bool
}

// Witness declares a node without data.
func Witness(name string) NodeSpec { return NodeSpec{Name: name, Witness: true} }

// Hot declares hot nodes with these names.
func Hot(names ...string) []NodeSpec {
	var all []NodeSpec
	for _, n := range names {
		all = append(all, NodeSpec{Name: n})
	}
	return all
}

// runner starts, stops and pauses a node.
type runner interface {
	start() error
	stop() error  // gracefully
	kill() error  // at once; only for processes
	pause() error // SIGSTOP
	resume() error
	alive() bool
}

// Cluster is a running cluster whose files are in one directory. It is torn down when the test
// ends.
type Cluster struct {
	t     testing.TB
	Spec  Spec
	Dir   string
	nodes map[string]*Node
	order []string
}

// Node is one node of a Cluster.
type Node struct {
	Name         string
	Dir          string // its data directory
	Addr         string // peers
	Socket       string // clients
	TCP          string // clients, with Spec.Sentinel
	SentinelAddr string // its Sentinel API, with Spec.Sentinel
	Web          string // health and metrics, with Spec.Web
	// Replaces Addr from the next start; other nodes' configurations do not list it.
	Listen string
	join   []string // addresses to join, for a node that no other configuration lists
	group  string   // see Cluster.Group
	admin  string
	c      *Cluster
	spec   NodeSpec
	runner runner
	client *redis.Client
}

// Processes starts each node as a process of the repld binary. All nodes start as standbys.
func Processes(t testing.TB, spec Spec) *Cluster {
	bin := Binary(t, "repld")
	return start(t, spec, func(n *Node) runner { return &process{t: t, node: n, bin: bin} })
}

// InProcess starts each node in this process, on real files and sockets.
func InProcess(t testing.TB, spec Spec) *Cluster {
	return start(t, spec, func(n *Node) runner { return &inProcess{node: n} })
}

func start(t testing.TB, spec Spec, make func(*Node) runner) *Cluster {
	t.Helper()
	// Not t.TempDir: unix socket paths must stay short.
	dir, err := os.MkdirTemp("", "repld")
	if err != nil {
		t.Fatal(err)
	}
	if _, test := t.(*testing.T); test {
		spec.Suspect = cmp.Or(spec.Suspect, LenientSuspect)
		// Each node zero-fills two segments at startup, which delays the syncs of all other tests.
		spec.Segment = cmp.Or(spec.Segment, 4<<20)
	}
	c := &Cluster{t: t, Spec: spec, Dir: dir, nodes: map[string]*Node{}}
	t.Cleanup(c.close)
	for _, s := range spec.Nodes {
		c.declare(s)
	}
	if c.secure() {
		if err := c.issue(); err != nil {
			t.Fatal(err)
		}
	}
	for _, name := range c.order {
		n := c.nodes[name]
		n.runner = make(n)
		if s := &c.Spec; s.Automatic {
			if err := os.MkdirAll(c.tokenDir(), 0o700); err != nil {
				t.Fatal(err)
			}
		}
		n.Start()
	}
	c.WaitMeshed()
	return c
}

func (c *Cluster) declare(s NodeSpec) *Node {
	dir, t, spec := c.Dir, c.t, c.Spec
	n := &Node{Name: s.Name, Dir: filepath.Join(dir, s.Name), Addr: FreeAddr(t), c: c, spec: s, group: spec.Group}
	n.Socket, n.admin = filepath.Join(dir, s.Name+".sock"), filepath.Join(dir, s.Name+".adm")
	n.client = n.dial()
	if spec.Sentinel {
		n.TCP, n.SentinelAddr = FreeAddr(t), FreeAddr(t)
	}
	if spec.Web {
		n.Web = FreeAddr(t)
	}
	c.nodes[s.Name] = n
	c.order = append(c.order, s.Name)
	return n
}

func (n *Node) dial() *redis.Client {
	return redis.NewClient(&redis.Options{Network: "unix", Addr: n.Socket, MaxRetries: -1, ReadTimeout: 30 * time.Second, DisableIdentity: true})
}

// tokenDir returns the directory of the shared token store used with Spec.Automatic.
func (c *Cluster) tokenDir() string { return filepath.Join(c.Dir, "token") }

// WaitActive waits until one node, not among those given, is active at an epoch above epoch, and
// returns it.
func (c *Cluster) WaitActive(epoch wal.Epoch, limit time.Duration, not ...string) (*Node, admin.NodeStatus) {
	c.t.Helper()
	var found *Node
	var status admin.NodeStatus
	Until(c.t, limit, func() error {
		said := ""
		for _, n := range c.Nodes() {
			if slices.Contains(not, n.Name) || !n.Alive() {
				continue
			}
			s, err := n.Status()
			if err == nil && s.Role == admin.RoleActive && s.Epoch > epoch {
				found, status = n, s
				return nil
			}
			said += fmt.Sprintf(" [%s: %s at epoch %d, %v]", n.Name, s.Role, s.Epoch, err)
		}
		return fmt.Errorf("no node is active above epoch %d:%s", epoch, said)
	})
	return found, status
}

// WaitMeshed waits until every node reaches every other one.
func (c *Cluster) WaitMeshed() {
	c.t.Helper()
	for _, n := range c.Nodes() {
		Until(c.t, 20*time.Second, func() error {
			ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
			defer cancel()
			a := n.Admin()
			defer a.Close()
			s, err := a.Status(ctx, false)
			if err != nil {
				return err
			}
			for _, row := range s.Nodes {
				if row.Error != "" {
					return fmt.Errorf("%s does not reach %s: %s", n.Name, row.Node, row.Error)
				}
			}
			return nil
		})
	}
}

func (c *Cluster) close() {
	for _, name := range c.order {
		n := c.nodes[name]
		if n.client != nil {
			_ = n.client.Close()
		}
		if n.runner != nil && n.runner.alive() {
			_ = n.runner.resume()
			if err := n.runner.stop(); err != nil {
				c.t.Errorf("stop node %s: %v", n.Name, err)
			}
		}
	}
	if c.t.Failed() {
		testenv.Notef(c.t, "cluster kept in %s", c.Dir)
		c.reportCrashes()
		return
	}
	if err := os.RemoveAll(c.Dir); err != nil {
		c.t.Errorf("remove %s: %v", c.Dir, err)
	}
}

// reportCrashes reports panics and data races in the nodes' logs, so that a timeout which one of
// them caused is not retried.
func (c *Cluster) reportCrashes() {
	for _, name := range c.order {
		log, _ := os.ReadFile(filepath.Join(c.Dir, name+".log")) // only a process has a log
		if line := testenv.Crash.Find(log); line != nil {
			c.t.Errorf("node %s: %s", name, line)
		}
	}
}

// Node returns a node by name.
func (c *Cluster) Node(name string) *Node {
	n := c.nodes[name]
	if n == nil {
		c.t.Fatalf("no node %q", name)
	}
	return n
}

// Others returns all nodes but one.
func (c *Cluster) Others(name string) []*Node {
	var all []*Node
	for _, o := range c.order {
		if o != name {
			all = append(all, c.nodes[o])
		}
	}
	return all
}

// Nodes returns all nodes in order.
func (c *Cluster) Nodes() []*Node { return c.Others("") }

// Start starts the node and waits until its admin API answers.
func (n *Node) Start() {
	n.c.t.Helper()
	if err := n.runner.start(); err != nil {
		testenv.SetupFailed(n.c.t, "start node %s: %v", n.Name, err)
	}
	Until(n.c.t, 20*time.Second, func() error {
		if !n.runner.alive() {
			n.c.t.Fatalf("node %s ended while it started", n.Name)
		}
		_, err := n.Status()
		return err
	})
}

// TryStart starts the node without waiting for it to answer.
func (n *Node) TryStart() error { return n.runner.start() }

// Stop stops the node gracefully.
func (n *Node) Stop() {
	n.c.t.Helper()
	if err := n.runner.stop(); err != nil {
		n.c.t.Fatalf("stop node %s: %v", n.Name, err)
	}
}

// Kill ends the node's process with SIGKILL.
func (n *Node) Kill() { n.must("kill", n.runner.kill()) }

// Pause stops the process with SIGSTOP.
func (n *Node) Pause() { n.must("pause", n.runner.pause()) }

// Resume continues it with SIGCONT.
func (n *Node) Resume() { n.must("resume", n.runner.resume()) }

// Alive reports whether the node runs.
func (n *Node) Alive() bool { return n.runner.alive() }

// Wipe removes the data directory of a node that does not run.
func (n *Node) Wipe() {
	if n.Alive() {
		n.c.t.Fatalf("wipe node %s: it runs", n.Name)
	}
	n.must("wipe", os.RemoveAll(n.Dir))
}

func (n *Node) must(what string, err error) {
	n.c.t.Helper()
	if err != nil {
		n.c.t.Fatalf("%s node %s: %v", what, n.Name, err)
	}
}

// Redis returns a go-redis client for the node's socket, with retries disabled.
func (n *Node) Redis() *redis.Client { return n.client }

// Admin is a client of the node's admin API.
func (n *Node) Admin() *admin.Client {
	if n.group != "" {
		return admin.NewClient(n.admin).ForGroup(n.group)
	}
	return admin.NewClient(n.admin)
}

// Config is the path of the node's configuration file.
func (n *Node) Config() string { return filepath.Join(n.c.Dir, n.Name+".yml") }

// AdminSocket is the path of the admin API's socket.
func (n *Node) AdminSocket() string { return n.admin }

// Status returns the node's local status.
func (n *Node) Status() (admin.NodeStatus, error) {
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()
	a := n.Admin()
	defer a.Close()
	c, err := a.Status(ctx, true)
	if err != nil {
		return admin.NodeStatus{}, err
	}
	if len(c.Nodes) != 1 {
		return admin.NodeStatus{}, fmt.Errorf("local status has %d rows", len(c.Nodes))
	}
	return c.Nodes[0], nil
}

// Promote promotes the node and returns the result.
func (n *Node) Promote(req admin.PromoteRequest) (admin.PromoteResult, error) {
	ctx, cancel := context.WithTimeout(context.Background(), 60*time.Second)
	defer cancel()
	a := n.Admin()
	defer a.Close()
	return a.Promote(ctx, req, nil)
}

// MustPromote promotes the node or fails the test.
func (n *Node) MustPromote() admin.PromoteResult {
	n.c.t.Helper()
	var r admin.PromoteResult
	Until(n.c.t, 30*time.Second, func() (err error) {
		r, err = n.Promote(admin.PromoteRequest{Reason: "test"})
		return err
	})
	return r
}

// MustSwitchover switches over from this node to the named one, or to the best standby if to is "".
// It retries until the target has caught up.
func (n *Node) MustSwitchover(to string) {
	n.c.t.Helper()
	a := n.Admin()
	defer a.Close()
	Until(n.c.t, time.Minute, func() error {
		_, err := a.Switchover(n.c.t.Context(), admin.SwitchoverRequest{To: to, Reason: "test"}, nil)
		var fault *admin.Error
		if !errors.As(err, &fault) || fault.Code != admin.CodeRefused {
			n.must("switchover from", err)
		}
		return err
	})
}

// WaitSync waits until the active requires k standby acks per commit. While k has shrunk to 0, no
// standby may take over (R5).
func (n *Node) WaitSync(k int) {
	n.c.t.Helper()
	Until(n.c.t, time.Minute, func() error {
		s, err := n.Status()
		if err == nil && s.Sync.K != k {
			err = fmt.Errorf("node %s: sync %s", n.Name, s.Sync)
		}
		return err
	})
}

// WaitCaughtUp waits until the node follows, votes, and has applied all that was committed when it
// is called.
func (n *Node) WaitCaughtUp(active *Node, limit time.Duration) {
	n.c.t.Helper()
	target, err := active.Status()
	n.must("status of active for", err)
	Until(n.c.t, limit, func() error {
		s, err := n.Status()
		if err != nil {
			return err
		}
		if s.Epoch != target.Epoch || !s.Voter || s.Durable.LSN < target.Committed || s.Applied.LSN < target.Committed {
			return fmt.Errorf("node %s: epoch %d voter %t durable %d applied %d link %s, want epoch %d lsn %d",
				n.Name, s.Epoch, s.Voter, s.Durable.LSN, s.Applied.LSN, s.Link, target.Epoch, target.Committed)
		}
		return nil
	})
}

// Verify runs a consistency check and fails the test if the replicas differ.
func (n *Node) Verify() admin.VerifyResult {
	n.c.t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), 90*time.Second)
	defer cancel()
	a := n.Admin()
	defer a.Close()
	v, err := a.Verify(ctx, admin.VerifyRequest{WaitSeconds: 60}, nil)
	n.must("verify on", err)
	if !v.OK {
		n.c.t.Fatalf("copies differ: %v %+v", v.Notes, v.Nodes)
	}
	return v
}

// FreeAddr returns a loopback address that is currently unused.
func FreeAddr(t testing.TB) string {
	t.Helper()
	l, err := freeport.Listen()
	if err != nil {
		testenv.SetupFailed(t, "find a free port: %v", err)
	}
	defer l.Close()
	return l.Addr().String()
}

var errNotAProcess = errors.New("only a process can be killed or paused")
