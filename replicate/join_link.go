package replicate

import (
	"context"
	"net"
)

// LinkJoin is the link kind used by a joining node, which knows only one address of its cluster. It
// has no incarnation yet, so the handshake consists of two prefaces and checks only names.
const LinkJoin = "join"

// DialJoin dials a LinkJoin link to whichever node listens at addr. That node accepts it if this
// node is in its peer list.
func (m *Mesh) DialJoin(ctx context.Context, addr string) (net.Conn, error) {
	c, _, err := m.DialAt(ctx, "", LinkJoin, addr)
	return c, err
}

func (m *Mesh) acceptJoin(c net.Conn, p preface) (PeerInfo, error) {
	info := PeerInfo{Node: p.Node, Remote: remoteAddr(c), Link: LinkJoin}
	err := m.authenticate(c, p)
	if err == nil && (m.peer(p.Node) == nil || m.o.Admit(p.Node, p.Incarnation) != nil) {
		err = handshakeErrorf(RefuseNode, "node %s is not a member of the cluster yet; run replctl node add %[1]s --addr HOST:PORT", p.Node)
	}
	if err != nil {
		return info, m.refuseHandshake(c, p.Node, err)
	}
	return info, writePreface(c, m.preface(p.Node))
}
