package replicate

import (
	"context"
	"net"
)

// LinkJoin is the kind of link of a node that knows nothing of its cluster but an address. It has no incarnation yet, so the handshake is two prefaces that show names and no more.
const LinkJoin = "join"

// Knock connects such a link to whichever node is at addr. That one takes it if this node is among its peers.
func (m *Mesh) Knock(ctx context.Context, addr string) (net.Conn, error) {
	return m.DialAt(ctx, "", LinkJoin, addr)
}

func (m *Mesh) answerKnock(c net.Conn, p preface) (PeerInfo, error) {
	info := PeerInfo{Node: p.Node, Remote: remote(c), Link: LinkJoin}
	err := m.authenticate(c, p)
	if err == nil && (m.peer(p.Node) == nil || m.o.Admit(p.Node, p.Incarnation) != nil) {
		err = refusal(RefuseNode, "node %s is not a member of the cluster yet; run replctl node add %[1]s --addr HOST:PORT", p.Node)
	}
	if err != nil {
		return info, m.refuse(c, p.Node, err)
	}
	return info, writePreface(c, m.preface(p.Node))
}
