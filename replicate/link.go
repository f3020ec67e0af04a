package replicate

import (
	"context"
	"errors"
	"net"
)

// A link is a separate connection to a peer, used for heartbeats so that they do not queue behind
// bulk traffic on the session. It uses the same TLS wrapping and handshake as a session, and its
// preface carries its kind. Either side may dial. Links may have their own listener.

var errNoLinks = errors.New("this node does not accept links of this kind")

// HandleLink registers fn for inbound links of a kind; a later call replaces it. fn runs in its own
// goroutine; the connection is closed when fn returns, and its reads fail when Run ends.
func (m *Mesh) HandleLink(kind string, fn func(peer PeerInfo, c net.Conn)) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.links == nil {
		m.links = map[string]func(PeerInfo, net.Conn){}
	}
	m.links[kind] = fn
}

// DialAt opens a link of the given kind to a peer at addr. The caller must close it.
func (m *Mesh) DialAt(ctx context.Context, peer, kind, addr string) (net.Conn, PeerInfo, error) {
	return m.dialConn(ctx, addr, peer, kind)
}

// dialConn dials addr, wraps the connection and performs the handshake. kind is "" for a session.
func (m *Mesh) dialConn(ctx context.Context, addr, peer, kind string) (net.Conn, PeerInfo, error) {
	dctx, cancel := context.WithTimeout(ctx, m.o.HandshakeTimeout)
	defer cancel()
	c, err := m.o.Dial(dctx, addr)
	if err != nil {
		return nil, PeerInfo{}, err
	}
	c = tuned(c)
	if m.o.WrapClient != nil {
		wrapped, err := m.o.WrapClient(dctx, c, peer)
		if err != nil {
			_ = c.Close()
			return nil, PeerInfo{}, err
		}
		c = wrapped
	}
	defer context.AfterFunc(ctx, func() { _ = c.SetDeadline(expiredDeadline()) })()
	info, err := m.dialerHandshake(c, peer, kind)
	if err != nil {
		_ = c.Close()
		return nil, info, err
	}
	return m.withChecksums(c), info, nil
}

// serveLink runs the handler of an inbound link.
func (m *Mesh) serveLink(ctx context.Context, peer PeerInfo, c net.Conn) {
	defer c.Close()
	defer context.AfterFunc(ctx, func() { _ = c.Close() })() // not a deadline, which fn could reset
	m.mu.Lock()
	fn := m.links[peer.Link]
	m.mu.Unlock()
	if fn == nil {
		if m.logFilter.allow(peer.Node+"\x00link", peer.Link) {
			m.log.Warn("link of a peer was refused", "peer", peer.Node, "kind", peer.Link, "err", errNoLinks)
		}
		return
	}
	if p := m.peer(peer.Node); p != nil {
		defer p.trackLink(peer.Run, c)()
		if p.isClone(peer.Run) { // detected as a clone since the handshake
			return
		}
	}
	fn(peer, c)
}
