package slots

import (
	"crypto/sha256"
	"encoding/hex"
	"strconv"
)

// Map is what a process knows about the groups that own slots. It only directs clients, and never
// grants the right to serve a slot. A Map is not modified after it is published.
type Map struct {
	Shards []Shard // with disjoint slots
}

// Shard is a group that owns slots.
type Shard struct {
	Group string
	Slots *Set
	Epoch uint64
	// Master is the node to which clients should send commands: the active, or during a failover a
	// standby that holds them. It is nil if no suitable node is known.
	Master   *Node
	Replicas []Node // the other data nodes, except lagged standbys
	Down     bool   // no active has served the slots for longer than a failover takes
}

// Node is one data node of one group. Clients see it as a node of a Redis Cluster.
type Node struct {
	Name   string
	ID     string // see NodeID
	Host   string
	Port   int // the group's client port on this node
	Health Health
}

// Health says whether clients should use a node. The values are those of CLUSTER SHARDS.
type Health string

// The health of a node.
const (
	Online  Health = "online"
	Loading Health = "loading" // it runs, but is being seeded or has no active to read from
	Failed  Health = "fail"
)

// Endpoint returns the address as Redis Cluster writes it, without brackets around an IPv6 host.
func (n Node) Endpoint() string { return n.Host + ":" + strconv.Itoa(n.Port) }

// Nodes returns the master, if there is one, and then the replicas.
func (s *Shard) Nodes() []Node {
	if s.Master == nil {
		return s.Replicas
	}
	return append([]Node{*s.Master}, s.Replicas...)
}

// Owner returns the shard that owns slot, or nil.
func (m *Map) Owner(slot Slot) *Shard {
	for i := range m.Shards {
		if m.Shards[i].Slots.Contains(slot) {
			return &m.Shards[i]
		}
	}
	return nil
}

// Group returns the shard of the named group, or nil.
func (m *Map) Group(name string) *Shard {
	for i := range m.Shards {
		if m.Shards[i].Group == name {
			return &m.Shards[i]
		}
	}
	return nil
}

// NodeID returns the 40 hex digits that identify a Node to clients, whatever its role.
func NodeID(cluster, group, node string) string {
	sum := sha256.Sum256([]byte(cluster + "/" + group + "/" + node))
	return hex.EncodeToString(sum[:20])
}
