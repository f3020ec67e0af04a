package slots

import (
	"crypto/sha256"
	"encoding/hex"
)

// Map is what a process knows about the groups that own slots. It only directs clients, and never
// grants the right to serve a slot. A Map is not modified after it is published.
type Map struct {
	Shards []Shard // with disjoint slots
}

// Shard is a group that owns slots.
type Shard struct {
	Group  string
	Slots  *Set
	Epoch  uint64
	Active string // name of the last known active, or ""
	Nodes  []Node // the active and the hot standbys
}

// Node is one data node of one group. Clients see it as a node of a Redis Cluster.
type Node struct {
	Name   string
	ID     string // see NodeID
	Host   string
	Port   int // the group's client port on this node
	Online bool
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

// NodeID returns the 40 hex digits that identify a Node to clients, whatever its role.
func NodeID(cluster, group, node string) string {
	sum := sha256.Sum256([]byte(cluster + "/" + group + "/" + node))
	return hex.EncodeToString(sum[:20])
}
