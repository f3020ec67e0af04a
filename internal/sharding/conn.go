package sharding

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"slices"
	"sync"
	"time"

	"repld/internal/base/connlimit"
	"repld/internal/operate/certs"
)

const (
	handshakeTimeout = 3 * time.Second
	maxHandshakes    = 256
	idleTimeout      = time.Minute
)

// DialFunc connects to the Directory of the process at a peer address.
type DialFunc func(ctx context.Context, addr string) (net.Conn, error)

// hello introduces a process. Unknown fields are ignored.
type hello struct {
	Cluster string            `json:"cluster"`
	Space   string            `json:"space"`
	Slots   map[string]string `json:"slots"` // by group
	Node    string            `json:"node"`
	Addr    string            `json:"addr"`
	Witness bool              `json:"witness"`
}

func newHello(o Options) hello {
	h := hello{o.Cluster, o.Space, map[string]string{}, o.Self.Node, o.Self.Addr, o.Witness}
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
func (d *Directory) handshake(raw net.Conn, secure func() (net.Conn, error)) (_ *conn, err error) {
	defer func() {
		if err != nil {
			_ = raw.Close()
		}
	}()
	_ = raw.SetDeadline(time.Now().Add(handshakeTimeout))
	c := &conn{Conn: raw}
	if d.o.TLS != nil {
		if c.Conn, err = secure(); err != nil {
			return nil, err
		}
	}
	if c.peer, err = exchangeHellos(c, d.hello); err != nil {
		return nil, fmt.Errorf("handshake: %w", err)
	}
	if d.o.TLS != nil {
		if err := certs.Verify(c.Conn, c.peer.Node); err != nil {
			return nil, err
		}
	}
	if err := d.hello.check(c.peer); err != nil {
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

func (d *Directory) dial(ctx context.Context, to Endpoint) (*conn, error) {
	ctx, cancel := context.WithTimeout(ctx, handshakeTimeout)
	defer cancel()
	raw, err := d.o.Dial(ctx, to.Addr)
	if err != nil {
		return nil, err
	}
	c, err := d.handshake(raw, func() (net.Conn, error) { return d.o.TLS.WrapClient(ctx, raw, to.Node) })
	if err == nil && to.Node != "" && c.peer.Node != to.Node {
		_ = c.Close()
		return nil, fmt.Errorf("the node at %s is %s, not %s", to.Addr, c.peer.Node, to.Node)
	}
	return c, err
}

// transport returns the connection pool for a node.
func (d *Directory) transport(to Endpoint) *http.Transport {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.mu.transports[to] == nil {
		d.mu.transports[to] = &http.Transport{
			DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
				c, err := d.dial(ctx, to)
				if err != nil {
					return nil, err
				}
				return c, nil
			},
			MaxIdleConnsPerHost: len(d.o.Groups) + 1, IdleConnTimeout: idleTimeout / 2,
		}
	}
	return d.mu.transports[to]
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
func (d *Directory) verifyConns(ctx context.Context, l verifiedListener) {
	defer close(l.conns)
	failures := connlimit.NewLogLimiter(d.o.Logger, nil)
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
			c, err := d.handshake(raw, func() (net.Conn, error) { return d.o.TLS.WrapServer(ctx, raw) })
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
