package replicate

import (
	"context"
	"net"
	"sync"
	"testing"
	"time"

	"go.uber.org/goleak"

	"repld/test/support/testenv"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// eventually waits for a condition, with a deadline.
func eventually(t testing.TB, what string, ok func() bool) {
	t.Helper()
	for end := time.Now().Add(10 * time.Second); !ok(); {
		if time.Now().After(end) {
			testenv.TimedOut(t, "%s", what)
		}
		<-time.After(time.Millisecond)
	}
}

func meshOptions(node string, peers ...string) MeshOptions {
	o := MeshOptions{
		Cluster: "test", Node: node, Incarnation: [16]byte{node[0]}, MinBackoff: 5 * time.Millisecond, MaxBackoff: 20 * time.Millisecond,
	}
	for _, p := range peers {
		o.Peers = append(o.Peers, Peer{Name: p})
	}
	return o
}

func newMesh(t testing.TB, o MeshOptions) *Mesh {
	t.Helper()
	m, err := NewMesh(o)
	must(t, err)
	return m
}

// testNet is a set of meshes on loopback TCP.
type testNet struct {
	t      testing.TB
	mu     sync.Mutex
	addrs  map[string]string
	conns  map[string][]net.Conn // dialed by a node
	change func(*MeshOptions)
}

func newTestNet(t testing.TB) *testNet {
	return &testNet{t: t, addrs: map[string]string{}, conns: map[string][]net.Conn{}}
}

// start runs a mesh until the test ends; all names are peers of each other.
func (n *testNet) start(node string, all ...string) *Mesh {
	n.t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	must(n.t, err)
	n.mu.Lock()
	n.addrs[node] = l.Addr().String()
	n.mu.Unlock()
	var peers []string
	for _, p := range all {
		if p != node {
			peers = append(peers, p)
		}
	}
	o := meshOptions(node, peers...)
	for i := range o.Peers {
		o.Peers[i].Addr = o.Peers[i].Name
	}
	o.Listen = func() (net.Listener, error) { return l, nil }
	o.Dial = func(ctx context.Context, addr string) (net.Conn, error) { return n.dial(ctx, node, addr) }
	if n.change != nil {
		n.change(&o)
	}
	m := newMesh(n.t, o)
	done := make(chan error, 1)
	go func() { done <- m.Run(context.Background()) }()
	n.t.Cleanup(func() {
		must(n.t, m.Close())
		must(n.t, <-done)
	})
	return m
}

func (n *testNet) dial(ctx context.Context, from, to string) (net.Conn, error) {
	n.mu.Lock()
	addr := n.addrs[to]
	n.mu.Unlock()
	c, err := new(net.Dialer).DialContext(ctx, "tcp", addr)
	if err == nil {
		n.mu.Lock()
		n.conns[from] = append(n.conns[from], c)
		n.mu.Unlock()
	}
	return c, err
}

func connected(m *Mesh, peer string) bool {
	for _, p := range m.Peers() {
		if p.Name == peer {
			return p.Connected
		}
	}
	return false
}

func waitConnected(t testing.TB, m *Mesh, peers ...string) {
	t.Helper()
	for _, p := range peers {
		eventually(t, "connection to "+p, func() bool { return connected(m, p) })
	}
}
