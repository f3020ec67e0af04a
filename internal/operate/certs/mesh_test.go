//go:build integration

package certs

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"repld/replicate"
	"repld/test/support/testenv"
)

const patience = 20 * time.Second

// testNode is one node of the mesh, on the loopback interface. Node b listens and node a dials.
type testNode struct {
	*replicate.Mesh
	addr    string
	mu      sync.Mutex
	refused []string
}

func (h *testNode) said() string {
	h.mu.Lock()
	defer h.mu.Unlock()
	return strings.Join(h.refused, "\n")
}

// run starts a node. If id is nil, the node uses plain text.
func run(t *testing.T, name, peer, peerAddr string, id *Identity, tune func(*replicate.MeshOptions)) *testNode {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	h := &testNode{addr: l.Addr().String()}
	o := replicate.MeshOptions{
		Cluster: "shop", Node: name, Incarnation: [16]byte{name[0]}, Peers: []replicate.Peer{{Name: peer, Addr: peerAddr}},
		Listen: func() (net.Listener, error) { return l, nil },
		OnRefused: func(peer, _ string, err error) {
			h.mu.Lock()
			defer h.mu.Unlock()
			h.refused = append(h.refused, peer+": "+err.Error())
		},
	}
	if id != nil {
		o.WrapServer, o.WrapClient, o.Authenticate = id.WrapServer, id.WrapClient, Verify
	}
	if tune != nil {
		tune(&o)
	}
	h.Mesh, err = replicate.NewMesh(o)
	if err != nil {
		t.Fatal(err)
	}
	done := make(chan error, 1)
	go func() { done <- h.Run(context.Background()) }()
	t.Cleanup(func() {
		_ = h.Close() // nil
		if err := <-done; err != nil && !errors.Is(err, replicate.ErrClosed) {
			t.Error(err)
		}
	})
	return h
}

func waitUntil(t *testing.T, what string, ok func() bool) {
	t.Helper()
	deadline := time.NewTimer(patience)
	defer deadline.Stop()
	again := time.NewTicker(5 * time.Millisecond)
	defer again.Stop()
	for !ok() {
		select {
		case <-again.C:
		case <-deadline.C:
			testenv.TimedOut(t, "not within %v: %s", patience, what)
		}
	}
}

func (h *testNode) connected() bool { return h.Peers()[0].Connected }

// Two nodes with the same CA connect, with either key algorithm.
func TestConnect(t *testing.T) {
	for _, algorithm := range []string{Ed25519, P256} {
		dir := newTestCA(t, "shop", algorithm, "a", "b")
		b := run(t, "b", "a", "nowhere", load(t, dir, "b"), nil)
		a := run(t, "a", "b", b.addr, load(t, dir, "a"), nil)
		waitUntil(t, "a session over TLS", func() bool { return a.connected() && b.connected() })
	}
}

// A peer is rejected unless a certificate from the CA proves its claimed name. The rejecting side
// reports the reason.
//
// Security: SEC1.
// Faults: W10 (certificate of another CA, expired, of another node, none, plain text, TLS 1.2)
func TestRefused(t *testing.T) {
	good, foreign := newTestCA(t, "shop", Ed25519, "a", "b", "c"), newTestCA(t, "shop", Ed25519, "a")
	if _, err := Issue(Request{Dir: good, Node: "old", Lifetime: time.Hour, Now: time.Now().Add(-2 * time.Hour)}); err != nil {
		t.Fatal(err)
	}
	expired := load(t, good, "a")
	expired.Loader = load(t, good, "old").Loader

	// Disable the dialer's checks, so that the acceptor must reject the connection.
	blind := func(id *Identity, change func(*tls.Config)) func(*replicate.MeshOptions) {
		return func(o *replicate.MeshOptions) {
			o.Authenticate = nil
			o.WrapClient = func(ctx context.Context, c net.Conn, _ string) (net.Conn, error) {
				cfg := &tls.Config{InsecureSkipVerify: true, MinVersion: tls.VersionTLS12}
				if id != nil {
					cfg.Certificates = id.Current().Own
				}
				if change != nil {
					change(cfg)
				}
				w := tls.Client(c, cfg)
				return w, w.HandshakeContext(ctx)
			}
		}
	}
	for _, tc := range []struct {
		name string
		tune func(*replicate.MeshOptions)
		says string
	}{
		{"wrong CA", blind(load(t, foreign, "a"), nil), "unknown authority"},
		{"expired", blind(expired, nil), "expired"},
		{"another node", blind(load(t, good, "c"), nil), "certificate belongs to another node"},
		{"no certificate", blind(nil, nil), "didn't provide a certificate"},
		{"TLS 1.2", blind(load(t, good, "a"), func(c *tls.Config) { c.MaxVersion = tls.VersionTLS12 }), "unsupported versions"},
		{"plain text", func(o *replicate.MeshOptions) { o.WrapClient, o.Authenticate = nil, nil }, "does not look like a TLS handshake"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			b := run(t, "b", "a", "nowhere", load(t, good, "b"), nil)
			a := run(t, "a", "b", b.addr, nil, tc.tune)
			waitUntil(t, "b says: "+tc.says, func() bool { return strings.Contains(b.said(), tc.says) })
			if a.connected() || b.connected() {
				t.Error("they met")
			}
		})
	}
}

// The dialer rejects a certificate from the right CA with the wrong node name before it sends any
// data. It also rejects a certificate from another CA.
//
// Security: SEC1.
// Faults: W10 (an impostor at a peer's address), H1 (certificate of another node)
func TestDialerRefuses(t *testing.T) {
	good, foreign := newTestCA(t, "shop", Ed25519, "a", "b", "c"), newTestCA(t, "shop", Ed25519, "b")
	for says, id := range map[string]*Identity{"certificate belongs to another node": load(t, good, "c"), "unknown authority": load(t, foreign, "b")} {
		b := run(t, "b", "a", "nowhere", id, nil)
		a := run(t, "a", "b", b.addr, load(t, good, "a"), nil)
		waitUntil(t, "a says: "+says, func() bool { return strings.Contains(a.Peers()[0].LastError, says) })
		if a.connected() || b.connected() {
			t.Error("they met")
		}
	}
}

// A node that talks TLS does not fall back to plain text with one that does not.
// Security: SEC1.
func TestPlainServer(t *testing.T) {
	dir := newTestCA(t, "shop", Ed25519, "a")
	b := run(t, "b", "a", "nowhere", nil, nil)
	a := run(t, "a", "b", b.addr, load(t, dir, "a"), nil)
	waitUntil(t, "a gives up", func() bool { return a.Peers()[0].LastError != "" })
	if a.connected() || b.connected() {
		t.Error("they met")
	}
}

// A valid peer can connect during a flood of connections that send nothing or only part of a
// handshake.
//
// Security: SEC3.
// Faults: K5 (handshake flood at the peer port)
func TestFlood(t *testing.T) {
	dir := newTestCA(t, "shop", Ed25519, "a", "b")
	b := run(t, "b", "a", "nowhere", load(t, dir, "b"), func(o *replicate.MeshOptions) { o.MaxHandshakes = 8 })
	ctx, cancel := context.WithCancel(t.Context())
	var unauthenticated sync.WaitGroup
	defer unauthenticated.Wait()
	defer cancel()
	from := &net.Dialer{LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 0, 0, 2)}}
	flooding := make(chan struct{}, 1)
	for i := range 4 {
		unauthenticated.Go(func() {
			var open []net.Conn
			// Flood the listener without saturating the CPU.
			pace := time.NewTicker(time.Millisecond)
			defer pace.Stop()
			for ctx.Err() == nil {
				<-pace.C
				c, err := from.DialContext(ctx, "tcp", b.addr)
				if err != nil {
					continue
				}
				if i%2 == 0 {
					_, _ = c.Write([]byte{22, 3, 1, 2, 0, 1}) // a truncated ClientHello
				}
				open = append(open, c)
				if len(open) > 20 {
					_ = open[0].Close()
					open = open[1:]
					select {
					case flooding <- struct{}{}:
					default:
					}
				}
			}
			for _, c := range open {
				_ = c.Close()
			}
		})
	}
	<-flooding
	waitUntil(t, "the flood is noticed", func() bool { return strings.Contains(b.said(), errFloodText) })
	a := run(t, "a", "b", b.addr, load(t, dir, "a"), nil)
	waitUntil(t, "a good peer gets in", func() bool { return a.connected() && b.connected() })
}

const errFloodText = "too many unauthenticated"

// A CA is rotated without downtime: trust both CAs, replace the certificates, then remove the old
// CA.
// Security: SEC1.
func TestCARotation(t *testing.T) {
	first, second := newTestCA(t, "shop", Ed25519, "a", "b"), newTestCA(t, "shop", Ed25519, "a", "b")
	both := newTestCA(t, "shop", Ed25519) // only the directory is used
	var bundle []byte
	for _, d := range []string{first, second} {
		b, err := os.ReadFile(filepath.Join(d, CACert))
		if err != nil {
			t.Fatal(err)
		}
		bundle = append(bundle, b...)
	}
	ca := filepath.Join(both, "bundle.crt")
	if err := createFile(ca, bundle); err != nil {
		t.Fatal(err)
	}
	with := func(dir, node string) *Identity {
		f := files(dir, node)
		f.CA = ca
		id, err := Load(Options{Files: f, Cluster: "shop", Node: node})
		if err != nil {
			t.Fatal(err)
		}
		return id
	}
	b := run(t, "b", "a", "nowhere", with(first, "b"), nil)
	a := run(t, "a", "b", b.addr, with(second, "a"), nil)
	waitUntil(t, "old and new meet", func() bool { return a.connected() && b.connected() })
}

// Verify accepts only the name in the certificate, and rejects a connection without TLS.
func TestVerify(t *testing.T) {
	dir := newTestCA(t, "shop", Ed25519, "a", "b")
	x, y := net.Pipe()
	defer x.Close()
	defer y.Close()
	if err := Verify(x, "a"); err == nil {
		t.Error("a pipe is node a")
	}
	got := make(chan net.Conn, 1)
	go func() {
		c, err := load(t, dir, "b").WrapServer(context.Background(), y)
		if err != nil {
			t.Error(err)
		}
		got <- c
	}()
	c, err := load(t, dir, "a").WrapClient(t.Context(), x, "b")
	if err != nil {
		t.Fatal(err)
	}
	s := <-got
	if err := errors.Join(Verify(c, "b"), Verify(s, "a")); err != nil {
		t.Error(err)
	}
	if err := Verify(s, "b"); !errors.Is(err, ErrWrongNode) {
		t.Errorf("a is b: %v", err)
	}
	go func() { _, _ = c.Write([]byte("hello")) }()
	b := make([]byte, 5)
	if _, err := io.ReadFull(s, b); err != nil || string(b) != "hello" {
		t.Errorf("%q, %v", b, err)
	}
}
