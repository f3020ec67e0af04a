package sharding

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net"
	"net/http"
	"slices"
	"sync"
	"time"

	"repld/internal/base/connlimit"
	"repld/internal/group/peers"
	"repld/internal/operate/admin"
	"repld/internal/operate/certs"
	"repld/replicate"
)

const (
	handshakeTimeout = 3 * time.Second
	maxHandshakes    = 256
	idleTimeout      = time.Minute
)

// DialFunc connects to the Directory of the process at a peer address.
type DialFunc func(ctx context.Context, addr string) (net.Conn, error)

// Network carries HTTP calls between the processes of a cluster, whether or not their groups are
// open. It is safe for concurrent use.
type Network struct {
	o     Options
	hello hello
	mu    struct {
		sync.Mutex
		transports map[Endpoint]*http.Transport
	}
}

// NewNetwork returns a Network that connects on demand. It needs no Groups or Space.
func NewNetwork(o Options) *Network {
	n := &Network{o: o, hello: newHello(o)}
	n.mu.transports = map[Endpoint]*http.Transport{}
	return n
}

// Self returns this node.
func (n *Network) Self() Endpoint { return n.o.Self }

// Serve passes the calls of verified nodes on l to h until ctx ends.
func (n *Network) Serve(ctx context.Context, l net.Listener, h http.Handler) error {
	ctx, cancel := context.WithCancel(ctx)
	var verifier sync.WaitGroup
	defer verifier.Wait()
	defer cancel()
	verified := verifiedListener{l, make(chan net.Conn)}
	verifier.Go(func() { n.verifyConns(ctx, verified) })
	return peers.Serve(ctx, &http.Server{
		Handler: h, ReadHeaderTimeout: idleTimeout, IdleTimeout: idleTimeout,
		ErrorLog: slog.NewLogLogger(n.o.Logger.Handler(), slog.LevelDebug),
		ConnContext: func(ctx context.Context, c net.Conn) context.Context {
			return context.WithValue(admin.WithCaller(ctx, c), helloKey{}, c.(*conn).peer)
		},
	}, verified)
}

// RejectedError means that a process has accepted a connection, but not completed its handshake.
type RejectedError struct{ error }

// Unwrap returns the cause.
func (e RejectedError) Unwrap() error { return e.error }

// hello introduces a process. Unknown fields are ignored.
type hello struct {
	Cluster string            `json:"cluster"`
	Space   string            `json:"space"`
	Slots   map[string]string `json:"slots"` // by group
	Node    string            `json:"node"`
	Addr    string            `json:"addr"`
	Witness bool              `json:"witness"`
	// Protocol is the newest version of the peer protocol. Releases up to 0.9.0 send none, so only
	// the sessions of their groups can be refused.
	Protocol int `json:"protocol,omitempty"`
}

func newHello(o Options) hello {
	h := hello{
		Cluster: o.Cluster, Space: o.Space, Slots: map[string]string{}, Node: o.Self.Node,
		Addr: o.Self.Addr, Witness: o.Witness, Protocol: replicate.ProtocolVersion,
	}
	for _, a := range o.Groups {
		h.Slots[a.Group] = a.Slots.String()
	}
	return h
}

// mismatchError refuses a node whose configuration describes another cluster.
type mismatchError struct{ node, setting, theirs, ours string }

func (e mismatchError) Error() string {
	return fmt.Sprintf("node %s is refused: %s is %q there and %q here; correct the configuration that is wrong, and restart its node",
		e.node, e.setting, e.theirs, e.ours)
}

func (h hello) check(peer hello) error {
	switch {
	case !certs.ValidNodeName(peer.Node):
		return fmt.Errorf("%q is not a valid node name", peer.Node)
	case peer.Protocol != 0 && peer.Protocol < h.Protocol-1:
		return replicate.TooOldError(peer.Node, h.Node)
	case peer.Protocol > h.Protocol+1:
		return replicate.TooOldError(h.Node, peer.Node)
	case peer.Cluster != h.Cluster:
		return mismatchError{peer.Node, "cluster", peer.Cluster, h.Cluster}
	case peer.Space != h.Space:
		return mismatchError{peer.Node, "slot_space", peer.Space, h.Space}
	}
	// Both sides assign every slot once, so an additional group changes one of these.
	for _, name := range slices.Sorted(maps.Keys(h.Slots)) {
		if peer.Slots[name] != h.Slots[name] {
			return mismatchError{peer.Node, "slots of group " + name, peer.Slots[name], h.Slots[name]}
		}
	}
	return nil
}

// conn is a connection to a verified node.
type conn struct {
	net.Conn
	peer hello
}

// PeerNode names the node for admin.WithCaller.
func (c *conn) PeerNode() string { return c.peer.Node }

// handshake runs secure, if TLS is on, and exchanges hellos. It closes raw on failure.
func (n *Network) handshake(raw net.Conn, secure func() (net.Conn, error)) (_ *conn, err error) {
	defer func() {
		if err != nil {
			_ = raw.Close()
		}
	}()
	_ = raw.SetDeadline(time.Now().Add(handshakeTimeout))
	c := &conn{Conn: raw}
	if n.o.TLS != nil {
		if c.Conn, err = secure(); err != nil {
			return nil, err
		}
	}
	if c.peer, err = exchangeHellos(c, n.hello); err != nil {
		return nil, fmt.Errorf("handshake: %w", err)
	}
	if n.o.TLS != nil {
		if err := certs.Verify(c.Conn, c.peer.Node); err != nil {
			return nil, err
		}
	}
	if err := n.hello.check(c.peer); err != nil {
		return nil, err
	}
	return c, raw.SetDeadline(time.Time{})
}

func exchangeHellos(c io.ReadWriter, own hello) (peer hello, err error) {
	text, _ := json.Marshal(own) // strings cannot fail
	if _, err := c.Write(append(binary.BigEndian.AppendUint16(nil, uint16(len(text))), text...)); err != nil {
		return peer, err
	}
	var size uint16
	if err := binary.Read(c, binary.BigEndian, &size); err != nil {
		return peer, err
	}
	text = make([]byte, size)
	if _, err := io.ReadFull(c, text); err != nil {
		return peer, err
	}
	err = json.Unmarshal(text, &peer)
	return peer, err
}

func (n *Network) dial(ctx context.Context, to Endpoint) (*conn, error) {
	ctx, cancel := context.WithTimeout(ctx, handshakeTimeout)
	defer cancel()
	raw, err := n.o.Dial(ctx, to.Addr)
	if err != nil {
		return nil, err
	}
	c, err := n.handshake(raw, func() (net.Conn, error) { return n.o.TLS.WrapClient(ctx, raw, to.Node) })
	if err == nil && to.Node != "" && c.peer.Node != to.Node {
		_ = c.Close()
		return nil, fmt.Errorf("the node at %s is %s, not %s", to.Addr, c.peer.Node, to.Node)
	}
	if err != nil && !connlimit.IsTimeout(err) && ctx.Err() == nil {
		return nil, RejectedError{err}
	}
	return c, err
}

// Transport returns the connection pool for a node.
func (n *Network) Transport(to Endpoint) http.RoundTripper {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.mu.transports[to] == nil {
		n.mu.transports[to] = &http.Transport{
			DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
				c, err := n.dial(ctx, to)
				if err != nil {
					return nil, err
				}
				return c, nil
			},
			MaxIdleConnsPerHost: len(n.o.Groups) + 1, IdleConnTimeout: idleTimeout / 2,
		}
	}
	return n.mu.transports[to]
}

// verifiedListener accepts the connections that have passed the handshake.
type verifiedListener struct {
	net.Listener
	conns chan net.Conn
}

func (l verifiedListener) Accept() (net.Conn, error) {
	if c, ok := <-l.conns; ok {
		return c, nil
	}
	return nil, net.ErrClosed
}

// verifyConns runs handshakes until l is closed.
func (n *Network) verifyConns(ctx context.Context, l verifiedListener) {
	defer close(l.conns)
	failures := connlimit.NewLogLimiter(n.o.Logger, nil)
	defer failures.Close()
	var handshakes sync.WaitGroup
	defer handshakes.Wait()
	limiter := connlimit.New(connlimit.Options{
		Listener: connlimit.Peer, Max: maxHandshakes, WaitWhenFull: true,
		OnEvict: failures.OnEvict("connection to the slot directory rejected"),
	})
	for {
		raw, err := l.Listener.Accept()
		if err != nil {
			return
		}
		if limiter.Admit(ctx, raw, nil) != nil {
			_ = raw.Close()
			continue
		}
		handshakes.Go(func() {
			defer limiter.Release(raw)
			c, err := n.handshake(raw, func() (net.Conn, error) { return n.o.TLS.WrapServer(ctx, raw) })
			if err != nil {
				if ctx.Err() == nil {
					connlimit.Peer.CountRejection(err)
					certs.LogHandshakeError(failures, "inbound handshake with the slot directory failed", raw, err)
				}
				return
			}
			limiter.MarkAuthenticated(raw)
			select {
			case l.conns <- c:
			case <-ctx.Done():
				_ = c.Close()
			}
		})
	}
}
