// Package cluster is the interface of tests to package harness: an error fails the test, and the
// cluster ends with it. [Initialized] runs a cluster as replctl init writes it. [Processes] and
// [InProcess] run one from a declarative [Spec].
package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"repld/internal/operate/admin"
	"repld/test/support/cluster/harness"
	"repld/test/support/freeport"
	"repld/test/support/netns"
	"repld/test/support/testenv"
	"repld/wal"
)

// Spec declares a cluster.
type Spec struct {
	Name  string // of the cluster; "" = test
	Nodes []NodeSpec
	K     int // sync k of every node
	// failover.mode automatic, with a token store that the nodes share.
	Automatic bool
	// The token section in YAML flow style, such as {store: raft}; the default depends on Automatic
	// (processes only).
	Token string
	// sync.shrink_after, 0 = default; needs a shared token store (processes only). With such a
	// store, two data nodes always have sync.policy shrink.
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
	// Each node has a forwarding listener (processes only).
	ForwardListener bool
	// Log segment size in bytes; 0 = 4 MiB, or the default in benchmarks.
	Segment int64
	Retain  int64         // log budget in bytes, 0 = default
	Commit  time.Duration // commit timeout, 0 = default
	Stall   time.Duration // stall limit, 0 = default
	// Returns YAML that is merged into a node's configuration (processes only).
	ExtraConfig func(*Node) string
	Group       string // the group to address if ExtraConfig lists no default group
	// Disables TLS between nodes, for proxies that inspect the traffic.
	Plain bool
}

func (s Spec) name() string { return cmp.Or(s.Name, "test") }

// LenientSuspect is a heartbeat timeout that a busy machine does not trigger. A node that is killed
// or shut down is still detected immediately.
const LenientSuspect = 4 * time.Second

// testSegmentSize is small because each node zero-fills two segments at startup, which delays the
// syncs of all other tests.
const testSegmentSize = 4 << 20

// NodeSpec declares a node.
type NodeSpec struct {
	Name  string
	Delay time.Duration // apply delay; 0 for a hot standby
	// Witness makes the node a witness (processes only). Methods such as MustPromote do not apply
	// to it.
	Witness bool
	Repld   string // the binary, if not that of this version (processes only)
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

// runner starts and stops a node: its process, or an inProcess.
type runner interface {
	Launch() error
	Stop() error // gracefully
	Alive() bool
}

// Cluster is a running cluster whose files are in one directory. It is torn down when the test
// ends.
type Cluster struct {
	*harness.Cluster
	Spec Spec // zero if the cluster is Initialized

	t        testing.TB
	nodes    []*Node
	operator harness.User // zero unless the cluster is Initialized
}

// Node is one node of a Cluster.
type Node struct {
	*harness.Node
	Web string // health and metrics, with Spec.Web
	// Replaces Addr from the next start; other nodes' configurations do not list it.
	Listen string

	join   []string // addresses to join, for a node that no other configuration lists
	c      *Cluster
	spec   NodeSpec
	runner runner
	client *redis.Client
}

// Processes starts each node as a process of the repld binary. All nodes start as standbys.
func Processes(t testing.TB, spec Spec) *Cluster {
	return start(t, spec, Binary(t, "repld"), func(n *Node) runner { return specProcess{n.Node, n} })
}

// InProcess starts each node in this process, on real files and sockets.
func InProcess(t testing.TB, spec Spec) *Cluster {
	return start(t, spec, "", func(n *Node) runner { return &inProcess{node: n} })
}

func start(t testing.TB, spec Spec, repld string, newRunner func(*Node) runner) *Cluster {
	t.Helper()
	if _, test := t.(*testing.T); test {
		spec.Suspect = cmp.Or(spec.Suspect, LenientSuspect)
		spec.Segment = cmp.Or(spec.Segment, testSegmentSize)
	}
	c := newCluster(t, harness.Spec{Repld: repld})
	c.Spec = spec
	for _, s := range spec.Nodes {
		c.declare(s)
	}
	if c.secure() {
		Must(t, c.issue())
	}
	if spec.Automatic {
		Must(t, os.MkdirAll(c.tokenDir(), 0o700))
	}
	for _, n := range c.nodes {
		n.runner = newRunner(n)
		mustSetUp(t, n.TryStart())
		mustStartNew(t, n.WaitReady(context.Background()))
	}
	c.WaitMeshed()
	return c
}

func newCluster(t testing.TB, spec harness.Spec) *Cluster {
	t.Helper()
	core, err := harness.New(spec)
	mustSetUp(t, err)
	c := &Cluster{Cluster: core, t: t}
	t.Cleanup(c.close)
	return c
}

// mustSetUp ends a test that could not get its ports, directories or namespaces.
func mustSetUp(t testing.TB, err error) {
	t.Helper()
	if errors.Is(err, netns.ErrUnavailable) {
		testenv.Program(t, "ip")
		testenv.Missing(t, "root", "%v", err)
	}
	if err != nil {
		testenv.SetupFailed(t, "%v", err)
	}
}

// Machines creates network namespaces with these names, until the test ends.
func Machines(t testing.TB, names ...string) *netns.Net {
	t.Helper()
	machines, err := netns.New(names...)
	mustSetUp(t, err)
	t.Cleanup(func() { Must(t, machines.Close()) })
	return machines
}

func (c *Cluster) declare(s NodeSpec) *Node {
	core, err := c.Declare(harness.NodeSpec{Name: s.Name, Witness: s.Witness})
	mustSetUp(c.t, err)
	n := c.wrap(core)
	n.spec, n.Group = s, c.Spec.Group
	n.Repld = cmp.Or(s.Repld, n.Repld)
	if c.Spec.ForwardListener {
		n.ForwardAddr = FreeAddr(c.t)
	}
	if c.Spec.Sentinel {
		n.TCP, n.SentinelAddr = FreeAddr(c.t), FreeAddr(c.t)
	}
	if c.Spec.Web {
		n.Web = FreeAddr(c.t)
	}
	return n
}

// wrap adds a node of the harness to the cluster.
func (c *Cluster) wrap(core *harness.Node) *Node {
	n := &Node{Node: core, c: c, runner: core}
	n.client = n.dial()
	c.nodes = append(c.nodes, n)
	return n
}

func (n *Node) dial() *redis.Client {
	return redis.NewClient(&redis.Options{
		Network: "unix", Addr: n.Socket, Password: n.c.operator.Password,
		MaxRetries: -1, ReadTimeout: 30 * time.Second, DisableIdentity: true,
	})
}

// tokenDir returns the directory of the shared token store used with Spec.Automatic.
func (c *Cluster) tokenDir() string { return filepath.Join(c.Dir, "token") }

// WaitActive waits until one node, not among those given, is active at an epoch above epoch, and
// returns it.
func (c *Cluster) WaitActive(epoch wal.Epoch, limit time.Duration, not ...string) (*Node, admin.NodeStatus) {
	c.t.Helper()
	var active *harness.Node
	var status admin.NodeStatus
	Until(c.t, limit, func() (err error) {
		var candidates []*harness.Node
		for _, n := range c.nodes {
			if n.Alive() && !slices.Contains(not, n.Name) {
				candidates = append(candidates, n.Node)
			}
		}
		active, status, err = harness.FindActive(context.Background(), epoch, candidates)
		return err
	})
	return c.Node(active.Name), status
}

// WaitMeshed waits until every node reaches every other one.
func (c *Cluster) WaitMeshed() {
	c.t.Helper()
	for _, n := range c.nodes {
		Until(c.t, 20*time.Second, func() error {
			_, err := n.CheckPeers(context.Background())
			return err
		})
	}
}

func (c *Cluster) close() {
	for _, n := range c.nodes {
		_ = n.client.Close()
		if n.Alive() {
			_ = n.Node.Resume() // a node in this process cannot be frozen
			if err := n.runner.Stop(); err != nil {
				c.t.Error(err)
			}
		}
	}
	if err := c.Close(); err != nil {
		c.t.Error(err)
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
	for _, n := range c.Cluster.Nodes {
		log, _ := os.ReadFile(n.Log) // a node that never started has none
		if line := testenv.Crash.Find(log); line != nil {
			c.t.Errorf("node %s: %s", n.Name, line)
		}
	}
}

// Node returns a node by name.
func (c *Cluster) Node(name string) *Node {
	i := slices.IndexFunc(c.nodes, func(n *Node) bool { return n.Name == name })
	if i < 0 {
		c.t.Fatalf("no node %q", name)
	}
	return c.nodes[i]
}

// Others returns all nodes but one.
func (c *Cluster) Others(name string) []*Node {
	return slices.DeleteFunc(c.Nodes(), func(n *Node) bool { return n.Name == name })
}

// Nodes returns all nodes in order.
func (c *Cluster) Nodes() []*Node { return slices.Clone(c.nodes) }

// Start starts the node and waits until its admin API answers.
func (n *Node) Start() {
	n.c.t.Helper()
	err := n.TryStart()
	if errors.Is(err, syscall.EADDRINUSE) {
		testenv.SetupFailed(n.c.t, "%v", err)
	}
	Must(n.c.t, err)
	Must(n.c.t, n.WaitReady(context.Background()))
}

// TryStart starts the node without waiting for it to answer.
func (n *Node) TryStart() error { return n.runner.Launch() }

// Stop stops the node gracefully.
func (n *Node) Stop() {
	n.c.t.Helper()
	Must(n.c.t, n.runner.Stop())
}

// Restart stops the node gracefully and starts it again.
func (n *Node) Restart() {
	n.c.t.Helper()
	n.Stop()
	n.Start()
}

// Kill ends the node's process with SIGKILL.
func (n *Node) Kill() {
	n.c.t.Helper()
	Must(n.c.t, n.Node.Kill())
}

// PowerOff kills the node on a machine that has fallen silent; see [harness.Node.PowerOff].
func (n *Node) PowerOff() {
	n.c.t.Helper()
	Must(n.c.t, n.Node.PowerOff())
}

// PowerOn reconnects the machine and starts the node.
func (n *Node) PowerOn() {
	n.c.t.Helper()
	Must(n.c.t, n.Node.PowerOn(n.c.t.Context()))
}

// Pause stops the process with SIGSTOP.
func (n *Node) Pause() {
	n.c.t.Helper()
	Must(n.c.t, n.Freeze())
}

// Resume continues it with SIGCONT.
func (n *Node) Resume() {
	n.c.t.Helper()
	Must(n.c.t, n.Node.Resume())
}

// Alive reports whether the node runs.
func (n *Node) Alive() bool { return n.runner.Alive() }

// Upgrade sets the repld binary to use from the node's next start. The node must be a process.
func (n *Node) Upgrade(bin string) { n.Repld = bin }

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

// Redis returns a go-redis client for the node's socket, with retries disabled. In an Initialized
// cluster it logs in as the operator.
func (n *Node) Redis() *redis.Client { return n.client }

// Admin returns a new client of the node's admin API, which the caller closes. It shares no
// connection with a process that has since been killed.
func (n *Node) Admin() *admin.Client {
	client := admin.NewClient(n.AdminSocket())
	if n.Group != "" {
		return client.ForGroup(n.Group)
	}
	return client
}

// Config is the path of the node's configuration file.
func (n *Node) Config() string { return n.ConfigFile }

// Status returns the node's local status.
func (n *Node) Status() (admin.NodeStatus, error) { return n.Node.Status(context.Background()) }

// Promote promotes the node and returns the result.
func (n *Node) Promote(req admin.PromoteRequest) (admin.PromoteResult, error) {
	ctx, cancel := context.WithTimeout(context.Background(), 60*time.Second)
	defer cancel()
	a := n.Admin()
	defer a.Close()
	return admin.Promote.Call(ctx, a, req, nil)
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
		_, err := admin.Switchover.Call(n.c.t.Context(), a, admin.SwitchoverRequest{To: to, Reason: "test"}, nil)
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
		return harness.CheckCaughtUp(s, target)
	})
}

// Verify runs a consistency check and fails the test if the replicas differ.
func (n *Node) Verify() admin.VerifyResult {
	n.c.t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), 90*time.Second)
	defer cancel()
	a := n.Admin()
	defer a.Close()
	v, err := admin.Verify.Call(ctx, a, admin.VerifyRequest{WaitSeconds: 60}, nil)
	n.must("verify on", err)
	if !v.OK {
		n.c.t.Fatalf("copies differ: %v %+v", v.Notes, v.Nodes)
	}
	return v
}

// FreeAddr returns a loopback address that is currently unused.
func FreeAddr(t testing.TB) string {
	t.Helper()
	addr, err := freeport.Addr()
	mustSetUp(t, err)
	return addr
}
