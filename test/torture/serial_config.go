package torture

import (
	"slices"

	"repld/test/support/cluster/harness"
	"repld/test/support/freeport"
	"repld/test/torture/workload"
)

const serialClusterName = "torture"

var (
	serialGroups = []string{"default", "orders", "carts"}
	// Node names are reused, because a membership holds a limited number of them.
	dataNames    = []string{"a", "b", "c", "d", "e", "f", "g", "h"}
	witnessNames = []string{"w", "x"}
)

// serialSettings keep the default timing of heartbeats and leases. The stall limit is raised so
// that a busy disk does not end a node.
var serialSettings = harness.Settings{
	"cluster":               serialClusterName,
	"insecure":              true,
	"disk.reserve":          0,
	"wal.segment_size":      "12MiB",
	"state.cache":           "24MiB",
	"limits.commit_timeout": "3s",
	"limits.stall":          "30s",
	"heartbeat.doze":        "2s",
	"failover.mode":         "automatic",
	"failover.backoff":      "0s",
}

// member is a node of a serialCluster. Its peers dial Addr, which is relayed to listen.
type member struct {
	*node
	listen   string
	tcp      []string         // client addresses, in the order of serialGroups
	settings harness.Settings // in addition to serialSettings
}

func newMember(c *harness.Cluster, name string) (*member, error) {
	n, err := c.Declare(harness.NodeSpec{Name: name, Witness: slices.Contains(witnessNames, name)})
	if err != nil {
		return nil, err
	}
	addrs := make([]string, 2+len(serialGroups))
	for i := range addrs {
		if addrs[i], err = freeport.Addr(); err != nil {
			return nil, err
		}
	}
	n.SentinelAddr = addrs[0]
	return &member{node: &node{Node: n}, listen: addrs[1], tcp: addrs[2:], settings: harness.Settings{}}, nil
}

// route returns the node's forwarding socket for a group.
func (m *member) route(group string) workload.Route {
	return workload.Route{Name: "socket-" + m.Name, Socket: m.Socket + "-" + group}
}

// writeConfig writes the configuration file. membership is from [harness.Peers] or [harness.Join].
func (m *member) writeConfig(membership harness.Settings) error {
	var groups []harness.Settings
	for i, name := range serialGroups {
		group := harness.Settings{"name": name}
		if !m.Witness {
			group["client.socket"], group["client.tcp"] = m.route(name).Socket, m.tcp[i]
		}
		groups = append(groups, group)
	}
	own := harness.Settings{"listen": m.listen, "groups": groups}
	if !m.Witness {
		own["client"] = harness.Settings{"socket": nil, "forward": "on", "forward_wait": "5s"}
	}
	return m.WriteConfig(serialSettings, membership, own, m.settings)
}

func nodesOf(members []*member) (nodes []*harness.Node) {
	for _, m := range members {
		nodes = append(nodes, m.Node)
	}
	return nodes
}
