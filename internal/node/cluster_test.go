package node

import (
	"context"
	"errors"
	"fmt"
	"runtime/debug"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/internal/group"
	"repld/internal/kv"
	"repld/internal/operate/admin"
	"repld/internal/operate/settings"
	"repld/internal/redis/backend"
	"repld/test/support/bubble"
	"repld/test/support/groupopts"
	"repld/test/support/testenv"
	"repld/wal"
)

// waitTimeout is how long a test waits for a condition before it fails.
const waitTimeout = 30 * time.Second

// cluster runs nodes in this process, each on its own in-memory file system, until the test ends.
type cluster struct {
	t       *testing.T
	names   []string
	disks   map[string]vfs.FS
	tune    func(name string, o *Options) // changes the options of a node; may be nil
	started func(*testNode)               // is called when a node has started; may be nil
	nodes   map[string]*testNode          // running nodes
	network *lan                          // nil after realClocks
	ports   kernelPorts                   // connects the nodes if network is nil
}

// testNode is a running node.
type testNode struct {
	*Node
	t      *testing.T
	cancel context.CancelFunc
	ended  chan error // what Run returned; capacity 1
}

// newCluster declares a cluster with sync k. Nothing runs yet.
func newCluster(t *testing.T, k int, tune func(name string, o *Options), names ...string) *cluster {
	if !bubble.Inside() && !bubblesOver.Load() {
		t.Fatal("a cluster lives in bubble.Test, or after realClocks")
	}
	c := &cluster{t: t, names: names, disks: map[string]vfs.FS{}, nodes: map[string]*testNode{}}
	if bubble.Inside() {
		c.network = newLAN()
		usual := debug.SetGCPercent(400) // as in make test; the later tiers do not set GOGC
		t.Cleanup(func() { debug.SetGCPercent(usual) })
	}
	for _, n := range names {
		c.disks[n] = vfs.NewMem()
	}
	c.tune = func(name string, o *Options) {
		o.Sync.K = k
		o.State.Cache = 4 << 20 // many nodes run at once
		if tune != nil {
			tune(name, o)
		}
	}
	t.Cleanup(func() {
		for _, n := range names {
			if m := c.nodes[n]; m != nil && t.Failed() {
				all, _ := m.events.Since(0, 0)
				for _, e := range all {
					testenv.Notef(t, "%s %s %s %s %v", e.Time.Format("15:04:05.000"), n, e.Kind, e.Msg, e.Attrs)
				}
			}
			c.stop(n)
		}
	})
	return c
}

func (c *cluster) options(name string) Options {
	o := Options{Options: groupopts.New("shop", name, "data")}
	o.FS, o.WAL.SegmentSize = c.disks[name], 256<<10
	o.Reads, o.StandbyReads = settings.ReadsLocal, true
	o.Heartbeat.Interval, o.Heartbeat.Epochs = 50*time.Millisecond, 50*time.Millisecond
	o.Sync.ShrinkAfter = 200 * time.Millisecond
	for _, p := range c.names {
		if p != name {
			o.Peers = append(o.Peers, group.Peer{Name: p, Addr: p})
		}
	}
	if len(o.Peers) > 0 {
		o.Listen, o.Dial = c.ports.listen(name), c.ports.dial
		if c.network != nil {
			o.Listen, o.Dial = c.network.listen(name), c.network.dialer(name)
		}
	}
	c.tune(name, &o)
	return o
}

// useElections selects automatic failover without backoff, and reads that need the lease.
func useElections(o *Options, startup time.Duration) {
	o.Failover.Mode, o.Failover.Backoff, o.Failover.Startup = settings.FailoverAutomatic, 0, startup
	o.Reads = settings.ReadsLinearizable
}

// useManualFailover selects manual failover with the given lease and suspect timeout, and reads
// that need the lease.
func useManualFailover(o *Options, lease time.Duration) {
	o.Failover = settings.Default[settings.Failover]()
	o.Failover.Lease, o.Heartbeat.Suspect, o.Reads = lease, lease, settings.ReadsLinearizable
}

// useDefaultHeartbeats undoes the short intervals of a test cluster.
func useDefaultHeartbeats(o *Options) {
	usual := settings.Default[settings.Heartbeat]()
	o.Heartbeat.Interval, o.Heartbeat.Epochs = usual.Interval, usual.Epochs
}

// readsOf returns local or linearizable reads.
func readsOf(local bool) settings.Reads {
	if local {
		return settings.ReadsLocal
	}
	return settings.ReadsLinearizable
}

// open opens a node without running it. The caller closes it.
func (c *cluster) open(name string) *Node {
	c.t.Helper()
	n, err := Open(c.options(name))
	if err != nil {
		c.t.Fatalf("open %s: %v", name, err)
	}
	return n
}

// start runs the named nodes, or all nodes if none is named.
func (c *cluster) start(names ...string) {
	c.t.Helper()
	if len(names) == 0 {
		names = c.names
	}
	for _, name := range names {
		ctx, cancel := context.WithCancel(context.Background())
		m := &testNode{Node: c.open(name), t: c.t, cancel: cancel, ended: make(chan error, 1)}
		go func() { m.ended <- m.Run(ctx) }()
		<-m.Ready()
		c.nodes[name] = m
		if c.started != nil {
			c.started(m)
		}
	}
}

// stop stops a node if it is running, and expects a clean exit.
func (c *cluster) stop(name string) {
	c.t.Helper()
	if m := c.detach(name); m != nil {
		c.stopMember(name, m)
	}
}

// stopMember stops a detached node and expects a clean exit.
func (c *cluster) stopMember(name string, m *testNode) {
	c.t.Helper()
	m.cancel()
	if err := <-m.ended; err != nil {
		c.t.Errorf("stop %s: %v", name, err)
	}
}

// detach removes a node from the running set, for a node that will exit by itself.
func (c *cluster) detach(name string) *testNode {
	m := c.nodes[name]
	delete(c.nodes, name)
	return m
}

// promote retries a promotion without consent flags until it succeeds.
func (c *cluster) promote(name string) {
	c.t.Helper()
	until(c.t, func() error {
		_, err := c.nodes[name].promote(admin.PromoteRequest{})
		return err
	})
}

// waitSettled waits until the named node is active and all other running nodes are caught-up
// voters.
func (c *cluster) waitSettled(active string) {
	c.t.Helper()
	until(c.t, func() error {
		a := c.nodes[active].group
		if !a.Active() {
			return fmt.Errorf("%s is not active: %s", active, c)
		}
		for name, m := range c.nodes {
			g := m.group
			if name != active && (g.Active() || g.Follower.Target() != active || g.Fence.Epoch() != a.Fence.Epoch() || !g.Fence.Voter() || g.Log.Durable() != a.Log.Durable()) {
				return fmt.Errorf("%s does not follow %s: %s", name, active, c)
			}
			if at, want := g.State.Applied().LSN, a.Commit.LSN(); at < want && m.o.ApplyDelay == 0 && !g.Self.IsOnHold() {
				return fmt.Errorf("%s has applied %d of the %d records that are committed", name, at, want)
			}
		}
		return nil
	})
}

// String describes all nodes that run.
func (c *cluster) String() (s string) {
	for _, name := range c.names {
		if m := c.nodes[name]; m != nil {
			g := m.group
			s += fmt.Sprintf("[%s %s epoch=%d holder=%s follows=%q durable=%s voter=%t alarms=%v]", name, g.Runner.Role(), g.Fence.Epoch(), g.Self.Holder(),
				g.Follower.Target(), g.Log.Durable(), g.Fence.Voter(), g.Alarms.List())
		}
	}
	return s
}

// startThreeNodes starts a, b and c with sync 1 and makes a the active.
func startThreeNodes(t *testing.T, tune func(name string, o *Options)) *cluster {
	t.Helper()
	c := newCluster(t, 1, tune, "a", "b", "c")
	c.start()
	c.promote("a")
	c.waitSettled("a")
	return c
}

func (m *testNode) promote(req admin.PromoteRequest) (admin.PromoteResult, error) {
	ctx, cancel := context.WithTimeout(context.Background(), waitTimeout)
	defer cancel()
	return m.Promote(ctx, req)
}

// write evaluates one record and returns its outcome.
func (m *testNode) write(fn func(*kv.Txn) error) error {
	ctx, cancel := context.WithTimeout(context.Background(), waitTimeout)
	defer cancel()
	done := make(chan error, 1)
	m.group.Seq.Submit(ctx, func(s backend.Sequence) error { return s.Record(time.Now(), fn) }, func(_ wal.LSN, err error) { done <- err })
	select {
	case err := <-done:
		return err
	case <-time.After(waitTimeout):
		return errors.New("a write got no answer (R12)")
	}
}

func (m *testNode) set(key, value string) error {
	return m.write(func(t *kv.Txn) error { return t.Set([]byte(key), []byte(value), 0) })
}

// mustSet writes keys, each with its own name as the value, and retries until the node accepts
// them.
func (m *testNode) mustSet(keys ...string) {
	m.t.Helper()
	for _, k := range keys {
		until(m.t, func() error { return m.set(k, k) })
	}
}

// get reads a key from a node that need not be the active; "" if there is none.
func (m *testNode) get(key string) string {
	m.t.Helper()
	return read(m.t, m.Node, key)
}

func read(t *testing.T, n *Node, key string) string {
	t.Helper()
	var v backend.View
	until(t, func() (err error) { // a standby may still be loading
		v, err = group.NewBackend(n.group).View(time.Now())
		return err
	})
	defer v.Close()
	e, _, err := v.Get([]byte(key))
	if err != nil {
		t.Fatal(err)
	}
	return string(e.Value)
}

// until waits for the condition.
func until(t *testing.T, holds func() error) {
	t.Helper()
	tick := time.NewTicker(2 * time.Millisecond)
	defer tick.Stop()
	for end := time.Now().Add(waitTimeout); ; <-tick.C {
		err := holds()
		if err == nil {
			return
		}
		if time.Now().After(end) {
			if bubble.Inside() { // simulated time does not depend on the load
				t.Fatal(err)
			}
			testenv.TimedOut(t, "%v", err)
		}
	}
}

// mustReceive returns the next value from c, or fails the test after a timeout.
func mustReceive[T any](t *testing.T, c <-chan T, what string) (v T) {
	t.Helper()
	select {
	case v = <-c:
	case <-time.After(waitTimeout):
		t.Fatalf("%s does not come", what)
	}
	return v
}

// compareDigests makes all nodes compute a digest of their state at the same log position.
func (m *testNode) compareDigests(ctx context.Context) (admin.VerifyResult, error) {
	return admin.Verify.Run(ctx, m.group.API(), admin.VerifyRequest{}, nil)
}
