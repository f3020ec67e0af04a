package node

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"slices"
	"time"

	"repld/internal/operate/certs"
	"repld/replicate"
)

const (
	maxInvitation = 64 << 10
	// joinRetryInterval is how often a node that has not been added yet asks to join.
	joinRetryInterval = 500 * time.Millisecond
	joinTimeout       = 5 * time.Second
)

// sendInvitation sends the invitation to a joining node. It is sent as one JSON value, so that
// truncation is detected.
func (n *Node) sendInvitation(peer replicate.PeerInfo, c net.Conn) {
	m := n.members.Get()
	if n.o.Invitation == nil || slices.Contains(m.Hearsay, peer.Node) {
		return
	}
	// The joining node would trust unverified roles, so leave those nodes out.
	roster := n.o.AllNodes().Without(m.Left...).Without(m.Hearsay...)
	// The membership may have changed since the handshake, or be that of an epoch that has ended.
	_, member := roster.Find(peer.Node)
	if !member || m.Epoch != n.group.Fence.Epoch() || !n.group.Active() && !n.group.IsFollowing() {
		return
	}
	if len(roster) < 3 && n.o.directory() != nil {
		// The second member of a restored shard keeps this list, which must suffice for its
		// settings.
		roster = n.o.AllNodes().Without(m.Hearsay...)
	}
	var delay time.Duration
	if d := m.Intent.Delays[peer.Node]; d.Inherited {
		delay = d.For
	}
	text, err := n.o.Invitation(peer.Node, roster, delay)
	if err == nil {
		_ = c.SetDeadline(time.Now().Add(joinTimeout))
		err = json.NewEncoder(c).Encode(string(text))
	}
	n.logger.Info("a joining node requested its peer list", "peer", peer.Node, "error", err)
}

// Join polls the nodes at addrs until one returns its Options.Invitation or ctx ends. It needs only
// the names and TLS settings of o. An invitation that check rejects is ignored.
func Join(ctx context.Context, o Options, addrs []string, check func([]byte) error) ([]byte, error) {
	m := replicate.MeshOptions{Cluster: o.Cluster, Node: o.Name, Dial: o.Dial}
	o.Timeouts().ConfigureMesh(&m)
	if o.TLS != nil {
		m.WrapServer, m.WrapClient, m.Authenticate = o.TLS.WrapServer, o.TLS.WrapClient, certs.Verify
	}
	o.bindMeshToGroup(&m)
	mesh, err := replicate.NewMesh(m)
	if err != nil {
		return nil, err
	}
	for round := 0; ; round++ {
		for _, addr := range addrs {
			text, err := requestInvitation(ctx, mesh, addr)
			if err == nil {
				err = check([]byte(text))
			}
			if err == nil {
				return []byte(text), nil
			}
			if round%60 == 0 {
				o.Logger.Warn("waiting to join the cluster", "asked", addr, "answer", err)
			}
		}
		select {
		case <-time.After(joinRetryInterval):
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		}
	}
}

func requestInvitation(ctx context.Context, mesh *replicate.Mesh, addr string) (text string, err error) {
	c, err := mesh.DialJoin(ctx, addr)
	if err != nil {
		return "", err
	}
	defer c.Close()
	_ = c.SetDeadline(time.Now().Add(joinTimeout))
	if err := json.NewDecoder(io.LimitReader(c, maxInvitation)).Decode(&text); err != nil {
		return "", fmt.Errorf("no invitation received: only the active and its connected standbys send one: %w", err)
	}
	return text, nil
}
