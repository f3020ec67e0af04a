//go:build integration

package server

import (
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"repld/internal/redis/backend"
)

// clusterStandby is a standby in cluster mode that is connected to its active.
type clusterStandby struct {
	server    *Server
	backend   *fakeBackend
	forwarder *fakeForwarder
	dialTCP   func() *peer
}

func startClusterStandby(t *testing.T) clusterStandby {
	c, b := newFakeCluster(2, "b", "a"), newFake(t)
	active := activeNodeOf(t, Options{Backend: newFake(t), Cluster: c})
	f := &fakeForwarder{changed: make(chan struct{}), open: active}
	makeStandby(b)
	b.set(func(b *fakeBackend) { b.knobs.status.Link = backend.LinkConnected })
	s, _ := startServer(t, Options{Backend: b, Messages: f, Cluster: c, ForwardWait: time.Minute})
	return clusterStandby{s, b, f, serveTCP(t, s, false)}
}

func (n clusterStandby) promote() {
	makeActive(n.backend)
	n.forwarder.set(true, dialNoActive)
}

// A client that times out closes its connection and sends the command again on another.
func TestClusterRetryAfterTimeout(t *testing.T) {
	n := startClusterStandby(t)
	var attempts atomic.Int64
	n.backend.set(func(b *fakeBackend) { b.knobs.status.Link = backend.LinkConnect })
	n.forwarder.set(false, func() (net.Conn, error) { attempts.Add(1); return dialNoActive() })
	p := n.dialTCP()
	p.do("PING")
	p.send(encode("INCR", "b"))
	eventually(t, "the command waits", func() bool { return attempts.Load() > 1 })
	_ = p.conn.Close()
	eventually(t, "the command is dropped", func() bool { return len(n.server.sessions()) == 0 })
	n.promote()
	expect(t, n.dialTCP().pipeline("INCR b"), ":1")
}

func TestClusterRetryOfRedirectedRead(t *testing.T) {
	n := startClusterStandby(t)
	p := n.dialTCP()
	expect(t, p.pipeline("GET b"), "-MOVED 3300 b:7000")
	n.promote()
	if got := p.do("DEL b"); !strings.HasPrefix(got, "-TRYAGAIN") {
		t.Errorf("DEL overtook the redirected GET: %s", got)
	}
}

func TestClusterRetryOfUnknownOwner(t *testing.T) {
	c := newFakeCluster(2, "a")
	c.slotMap.Shards[1].Nodes = nil
	_, path := startServer(t, Options{Backend: newFake(t), Cluster: c})
	for i, got := range dial(t, path).pipeline("INCR a", "INCR b") {
		if !strings.HasPrefix(got, "-TRYAGAIN") {
			t.Errorf("reply %d: got %s, want TRYAGAIN", i, got)
		}
	}
	expect(t, dial(t, path).pipeline("GET b"), "nil")
}

// Package client stays on a node that says that it forwards, and does not follow redirects.
func TestClusterForwardsAsReported(t *testing.T) {
	p := startClusterStandby(t).dialTCP()
	p.do("REPLD.EPOCH")
	expect(t, p.pipeline("INCR b", "GET a"), ":1", "-MOVED 15495 b:7001")
}
