package info

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"repld/internal/base/slots"
	"repld/internal/redis/backend"
	"repld/internal/redis/pubsub"
	"repld/internal/redis/resp"
)

// ServerMode returns the mode that INFO and HELLO report.
func ServerMode(cluster bool) string {
	if cluster {
		return "cluster"
	}
	return "standalone"
}

// SubscriberScope returns whose subscribers INFO and PUBSUB report. Cluster clients add up the
// replies of all nodes.
func SubscriberScope(cluster bool) pubsub.Scope {
	if cluster {
		return pubsub.ThisNode
	}
	return pubsub.AllNodes
}

// Topology writes the replies of the CLUSTER command, as one node of one group sees the cluster.
type Topology struct {
	offsets func(group string) map[string]uint64
	shards  []slots.Shard
	myID    string
	myShard string // the id of this node's group
	epoch   uint64 // of this node's group
}

// NewTopology returns the current view of the node that st describes.
func NewTopology(c backend.Cluster, st *backend.Status) *Topology {
	m := c.Map()
	t := NewForeignTopology(m, st)
	t.offsets = c.Offsets
	if own := m.Group(st.Group); own != nil {
		t.epoch = own.Epoch
	}
	return t
}

// NewForeignTopology returns the view of another cluster from the node that st describes. No node
// in it is "myself", even if the names of groups and nodes are the same.
func NewForeignTopology(m *slots.Map, st *backend.Status) *Topology {
	return &Topology{
		offsets: func(string) map[string]uint64 { return nil },
		shards:  m.Shards,
		myID:    slots.NodeID(st.Cluster, st.Group, st.Node),
		myShard: slots.NodeID(st.Cluster, st.Group, ""),
	}
}

// assigned returns the shards that have a master to send clients to.
func (t *Topology) assigned() []slots.Shard {
	return slices.DeleteFunc(slices.Clone(t.shards), func(s slots.Shard) bool { return s.Master == nil })
}

// WriteMyID implements CLUSTER MYID.
func (t *Topology) WriteMyID(w *resp.Writer) { w.BulkString(t.myID) }

// WriteMyShardID implements CLUSTER MYSHARDID.
func (t *Topology) WriteMyShardID(w *resp.Writer) { w.BulkString(t.myShard) }

// WriteLinks implements CLUSTER LINKS. There is no cluster bus.
func (t *Topology) WriteLinks(w *resp.Writer) { w.Array(0) }

// WriteInfo implements CLUSTER INFO. The state is that of Redis without
// cluster-require-full-coverage: "ok" while a majority of the shards is not down. It does not
// change during a failover, because some clients would stop using the other shards too.
func (t *Topology) WriteInfo(w *resp.Writer) {
	var ok, suspected, failed, nodes, up int
	var epoch uint64
	for _, s := range t.shards {
		nodes, epoch = nodes+len(s.Nodes()), max(epoch, s.Epoch)
		switch {
		case s.Down:
			failed += s.Slots.Len()
		case s.Master == nil:
		case s.Master.Health == slots.Failed:
			suspected, up = suspected+s.Slots.Len(), up+1
		default:
			ok, up = ok+s.Slots.Len(), up+1
		}
	}
	state, assigned := "ok", ok+suspected+failed
	if assigned < slots.Count || 2*up <= len(t.shards) {
		state = "fail"
	}
	var b strings.Builder
	field := func(name string, value any) { fmt.Fprintf(&b, "cluster_%s:%v\r\n", name, value) }
	field("state", state)
	field("slots_assigned", assigned)
	field("slots_ok", ok)
	field("slots_pfail", suspected)
	field("slots_fail", failed)
	field("known_nodes", nodes)
	field("size", len(t.assigned()))
	field("current_epoch", epoch)
	field("my_epoch", t.epoch)
	w.Verbatim("txt", b.String())
}

// WriteSlots implements CLUSTER SLOTS. As in Redis, it omits replicas that have failed or are
// loading.
func (t *Topology) WriteSlots(w *resp.Writer) {
	type entry struct {
		slots.Range
		nodes []slots.Node
	}
	var entries []entry
	for _, s := range t.assigned() {
		nodes := slices.DeleteFunc(s.Nodes(), func(n slots.Node) bool { return n.Health != slots.Online && n != *s.Master })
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

// seesMajority reports whether more than half of the shards serve, as far as this node knows.
func (t *Topology) seesMajority() bool {
	serving := 0
	for _, s := range t.assigned() {
		if s.Master.Health != slots.Failed {
			serving++
		}
	}
	return 2*serving > len(t.shards)
}

// WriteShards implements CLUSTER SHARDS. As in Redis, only a node that sees a majority calls a
// master failed. Any other may itself be cut off, and go-redis sends nothing to a failed master.
func (t *Topology) WriteShards(w *resp.Writer) {
	text := func(name, value string) { w.BulkString(name); w.BulkString(value) }
	number := func(name string, value int64) { w.BulkString(name); w.Int(value) }
	shards, certain := t.assigned(), t.seesMajority()
	w.Array(len(shards))
	for _, s := range shards {
		ranges, nodes, offsets := s.Slots.Ranges(), s.Nodes(), t.offsets(s.Group)
		w.Map(2)
		w.BulkString("slots")
		w.Array(2 * len(ranges))
		for _, r := range ranges {
			w.Int(int64(r.First))
			w.Int(int64(r.Last))
		}
		w.BulkString("nodes")
		w.Array(len(nodes))
		for i, n := range nodes {
			role := "replica"
			if i == 0 {
				role = "master"
				if !certain {
					n.Health = slots.Online
				}
			}
			w.Map(7)
			text("id", n.ID)
			number("port", int64(n.Port))
			text("ip", n.Host)
			text("endpoint", n.Host)
			text("role", role)
			number("replication-offset", int64(offsets[n.Name]))
			text("health", string(n.Health))
		}
	}
}

// WriteNodes implements CLUSTER NODES.
func (t *Topology) WriteNodes(w *resp.Writer) {
	var b strings.Builder
	for _, s := range t.shards {
		for _, n := range s.Nodes() {
			b.WriteString(t.describeNode(&s, n) + "\n")
		}
	}
	w.Verbatim("txt", b.String())
}

// WriteReplicas implements CLUSTER REPLICAS for the node with the given id.
func (t *Topology) WriteReplicas(w *resp.Writer, id string) {
	for _, s := range t.shards {
		switch {
		case s.Master != nil && s.Master.ID == id:
			w.Array(len(s.Replicas))
			for _, n := range s.Replicas {
				w.BulkString(t.describeNode(&s, n))
			}
			return
		case slices.ContainsFunc(s.Replicas, func(n slots.Node) bool { return n.ID == id }):
			w.Error("ERR The specified node is not a master")
			return
		}
	}
	w.Error("ERR Unknown node " + id)
}

// describeNode returns a line of CLUSTER NODES. The bus port and the times of pings are 0.
func (t *Topology) describeNode(s *slots.Shard, n slots.Node) string {
	flags, master, link, owned := "slave", "-", "connected", ""
	switch {
	case s.Master == nil:
	case n == *s.Master:
		flags, owned = "master", " "+strings.ReplaceAll(s.Slots.String(), ",", " ")
	default:
		master = s.Master.ID
	}
	if n.ID == t.myID {
		flags = "myself," + flags
	} else if n.Health == slots.Failed {
		flags, link = flags+",fail", "disconnected"
	}
	return fmt.Sprintf("%s %s@0 %s %s 0 0 %d %s%s", n.ID, n.Endpoint(), flags, master, s.Epoch, link, owned)
}
