package reshard

import (
	"fmt"
	"net"
	"strconv"
	"strings"

	"repld/internal/base/slots"
	"repld/internal/redis/backend"
	"repld/internal/reshard/protocol"
)

// gate returns what keeps clients from a group with these marks, or nil.
func (m *marks) gate() *backend.Gate {
	switch source := m.source; {
	case hasMoved(source):
		return movedGate(source.To, source.Phase)
	case source.Doubt:
		return heldGate("this group may have lost the seal of a reshard to %s. It serves again once that "+
			"cluster confirms, or after replctl reshard release --allow-data-loss", source.To.Name)
	case source.Phase == protocol.Sealed:
		return heldGate("this group is sealed for a reshard to %s, and waits for the decision. Nothing was "+
			"done; see replctl reshard status", source.To.Name)
	case m.target.Phase == protocol.Copying:
		return heldGate("this cluster is not open: it copies %s. Nothing was done; see replctl reshard status",
			m.plan.From.Name)
	case m.target.Phase == protocol.Ended:
		return heldGate("this cluster is not open: its copy of %s was aborted. Nothing was done; to use it "+
			"empty, run replctl reshard release", m.plan.From.Name)
	}
	return nil
}

func heldGate(format string, args ...any) *backend.Gate {
	return &backend.Gate{Held: true, Message: fmt.Sprintf(format, args...)}
}

// unreadableGate holds the clients of a group that may be sealed.
func unreadableGate(err error) *backend.Gate {
	return heldGate("this group cannot tell whether a reshard has closed it. Nothing was done: %v", err)
}

func movedGate(to protocol.Cluster, phase protocol.Phase) *backend.Gate {
	var addrs, feeds []string
	for _, g := range to.Groups {
		if len(g.Nodes) == 0 {
			continue
		}
		addrs = append(addrs, g.Nodes[0].Addr)
		if g.FeedAfter != "" {
			feeds = append(feeds, g.Nodes[0].Addr+" after "+g.FeedAfter)
		}
	}
	gate := &backend.Gate{
		Message: fmt.Sprintf("this cluster has moved to the cluster %s at %s. Nothing was done",
			to.Name, strings.Join(addrs, ", ")),
		FeedEnd: fmt.Sprintf("this feed has ended: the cluster has moved to %s. Continue at %s",
			to.Name, strings.Join(feeds, ", ")),
	}
	if to.ClusterMode && phase == protocol.Moved {
		gate.Map = slotMap(to)
	}
	return gate
}

func slotMap(c protocol.Cluster) *slots.Map {
	m := &slots.Map{}
	for _, g := range c.Groups {
		shard := slots.Shard{Group: g.Name, Slots: slots.NewSet(g.Slots...)}
		for _, n := range g.Nodes {
			host, portText, _ := net.SplitHostPort(n.Addr) // an error leaves no port
			port, err := strconv.Atoi(portText)
			if err != nil || n.Lagged {
				continue
			}
			node := slots.Node{Name: n.Name, ID: slots.NodeID(c.Name, g.Name, n.Name), Host: host, Port: port, Health: slots.Online}
			if shard.Master == nil {
				shard.Master = &node
			} else {
				shard.Replicas = append(shard.Replicas, node)
			}
		}
		m.Shards = append(m.Shards, shard)
	}
	return m
}
