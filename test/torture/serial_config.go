package torture

import (
	"fmt"
	"slices"
	"strings"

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
const serialSettings = `insecure: true
disk: {reserve: 0}
wal: {segment_size: 12MiB}
state: {cache: 24MiB}
limits: {commit_timeout: 3s, stall: 30s}
heartbeat: {doze: 2s}
failover: {mode: automatic, backoff: 0s}
`

// member is a node of a serialCluster. Its peers dial Addr, which is relayed to listen.
type member struct {
	*node
	listen string
	tcp    []string // client addresses, in the order of serialGroups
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
	return &member{node: &node{Node: n}, listen: addrs[1], tcp: addrs[2:]}, nil
}

// route returns the node's forwarding socket for a group.
func (m *member) route(group string) workload.Route {
	return workload.Route{Name: "socket-" + m.Name, Socket: m.Socket + "-" + group}
}

func (m *member) role() string {
	if m.Witness {
		return "witness"
	}
	return "data"
}

// writeConfig writes the configuration file. membership is from peersSetting or joinSetting.
func (m *member) writeConfig(membership string) error {
	var b strings.Builder
	fmt.Fprintf(&b, "cluster: %s\nnode: %s\nrole: %s\n", serialClusterName, m.Name, m.role())
	fmt.Fprintf(&b, "data: %q\nlisten: %q\n", m.Dir, m.listen)
	fmt.Fprintf(&b, "admin: {socket: %q}\nsentinel: {listen: %q}\n", m.AdminSocket(), m.SentinelAddr)
	b.WriteString(serialSettings + membership)
	if !m.Witness {
		b.WriteString("client: {forward: on, forward_wait: 5s}\n")
	}
	b.WriteString("groups:\n")
	for i, group := range serialGroups {
		fmt.Fprintf(&b, "  - name: %s\n", group)
		if !m.Witness {
			fmt.Fprintf(&b, "    client: {socket: %q, tcp: %q}\n", m.route(group).Socket, m.tcp[i])
		}
	}
	return m.WriteConfig(b.String())
}

func peersSetting(peers []*member) string {
	text := "peers:\n"
	for _, m := range peers {
		text += fmt.Sprintf("  - {name: %s, addr: %q, role: %s}\n", m.Name, m.Addr, m.role())
	}
	return text
}

func joinSetting(contacts []*member) string {
	text := "join:\n"
	for _, m := range contacts {
		text += fmt.Sprintf("  - %q\n", m.Addr)
	}
	return text
}
