package info

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"repld/internal/base/slots"
	"repld/internal/redis/resp"
)

// ServerMode returns the mode that INFO and HELLO report.
func ServerMode(cluster bool) string {
	if cluster {
		return "cluster"
	}
	return "standalone"
}

// Topology writes the replies of the CLUSTER command.
type Topology struct {
	shards []slots.Shard // each has at least one node, and its master first
	myID   string
	epoch  uint64 // of this node's group
}

// NewTopology returns the view of m from the given node of the given group.
func NewTopology(m *slots.Map, cluster, group, node string) *Topology {
	t := &Topology{myID: slots.NodeID(cluster, group, node)}
	for _, s := range m.Shards {
		if s.Group == group {
			t.epoch = s.Epoch
		}
		if master, ok := s.Master(); ok {
			replicas := slices.DeleteFunc(slices.Clone(s.Nodes), func(n slots.Node) bool {
				return n == master
			})
			s.Nodes = append([]slots.Node{master}, replicas...)
			t.shards = append(t.shards, s)
		}
	}
	return t
}

// WriteMyID implements CLUSTER MYID.
func (t *Topology) WriteMyID(w *resp.Writer) { w.BulkString(t.myID) }

// WriteLinks implements CLUSTER LINKS. There is no cluster bus.
func (t *Topology) WriteLinks(w *resp.Writer) { w.Array(0) }

// WriteInfo implements CLUSTER INFO. The state remains "ok" while a group fails over, because some
// clients otherwise stop using the other groups too.
func (t *Topology) WriteInfo(w *resp.Writer) {
	var assigned, online, nodes int
	var epoch uint64
	for _, s := range t.shards {
		assigned, nodes, epoch = assigned+s.Slots.Len(), nodes+len(s.Nodes), max(epoch, s.Epoch)
		if s.Nodes[0].Online {
			online += s.Slots.Len()
		}
	}
	state := "ok"
	if assigned < slots.Count {
		state = "fail"
	}
	var b strings.Builder
	field := func(name string, value any) { fmt.Fprintf(&b, "cluster_%s:%v\r\n", name, value) }
	field("state", state)
	field("slots_assigned", assigned)
	field("slots_ok", online)
	field("slots_pfail", assigned-online)
	field("slots_fail", 0)
	field("known_nodes", nodes)
	field("size", len(t.shards))
	field("current_epoch", epoch)
	field("my_epoch", t.epoch)
	w.Verbatim("txt", b.String())
}

// WriteSlots implements CLUSTER SLOTS. As in Redis, it omits failed replicas.
func (t *Topology) WriteSlots(w *resp.Writer) {
	type entry struct {
		slots.Range
		nodes []slots.Node
	}
	var entries []entry
	for _, s := range t.shards {
		nodes := slices.DeleteFunc(slices.Clone(s.Nodes), func(n slots.Node) bool {
			return !n.Online && n != s.Nodes[0]
		})
		for _, r := range s.Slots.Ranges() {
			entries = append(entries, entry{r, nodes})
		}
	}
	slices.SortFunc(entries, func(a, b entry) int { return cmp.Compare(a.First, b.First) })
	w.Array(len(entries))
	for _, e := range entries {
		w.Array(2 + len(e.nodes))
		w.Int(int64(e.First))
		w.Int(int64(e.Last))
		for _, n := range e.nodes {
			w.Array(4)
			w.BulkString(n.Host)
			w.Int(int64(n.Port))
			w.BulkString(n.ID)
			w.Map(0)
		}
	}
}

// WriteShards implements CLUSTER SHARDS.
func (t *Topology) WriteShards(w *resp.Writer) {
	text := func(name, value string) { w.BulkString(name); w.BulkString(value) }
	number := func(name string, value int) { w.BulkString(name); w.Int(int64(value)) }
	w.Array(len(t.shards))
	for _, s := range t.shards {
		ranges := s.Slots.Ranges()
		w.Map(2)
		w.BulkString("slots")
		w.Array(2 * len(ranges))
		for _, r := range ranges {
			w.Int(int64(r.First))
			w.Int(int64(r.Last))
		}
		w.BulkString("nodes")
		w.Array(len(s.Nodes))
		for i, n := range s.Nodes {
			role, health := "replica", "fail"
			if i == 0 {
				role = "master"
			}
			if n.Online {
				health = "online"
			}
			w.Map(7)
			text("id", n.ID)
			number("port", n.Port)
			text("ip", n.Host)
			text("endpoint", n.Host)
			text("role", role)
			number("replication-offset", 0) // clients require the field; the map has no offsets
			text("health", health)
		}
	}
}

// WriteNodes implements CLUSTER NODES. The bus port and the times of pings are 0.
func (t *Topology) WriteNodes(w *resp.Writer) {
	var b strings.Builder
	for _, s := range t.shards {
		for i, n := range s.Nodes {
			flags, master, link, owned := "slave", s.Nodes[0].ID, "connected", ""
			if i == 0 {
				flags, master, owned = "master", "-", " "+strings.ReplaceAll(s.Slots.String(), ",", " ")
			}
			if n.ID == t.myID {
				flags = "myself," + flags
			} else if !n.Online {
				flags, link = flags+",fail", "disconnected"
			}
			fmt.Fprintf(&b, "%s %s@0 %s %s 0 0 %d %s%s\n",
				n.ID, n.Endpoint(), flags, master, s.Epoch, link, owned)
		}
	}
	w.Verbatim("txt", b.String())
}
