package torture

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"repld/internal/operate/admin"
	"repld/internal/torture/workload"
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

// member is a node of a serialCluster. Its peers dial addr, which is relayed to listen.
type member struct {
	*node
	witness  bool
	sockets  string // common prefix of its socket paths
	listen   string
	sentinel string
	tcp      []string // client addresses, in the order of serialGroups
}

func newMember(name, dir, sockets string) (_ *member, err error) {
	addrs := make([]string, 3+len(serialGroups))
	for i := range addrs {
		if addrs[i], err = freeAddr(); err != nil {
			return nil, err
		}
	}
	data := filepath.Join(dir, name)
	m := &member{
		node:    &node{name: name, data: data, config: data + ".yml", log: data + ".log"},
		witness: slices.Contains(witnessNames, name),
		sockets: filepath.Join(sockets, name),
	}
	m.addr, m.listen, m.sentinel, m.tcp = addrs[0], addrs[1], addrs[2], addrs[3:]
	m.admin = admin.NewClient(m.adminSocket())
	return m, nil
}

func (m *member) adminSocket() string { return m.sockets + ".adm" }

// route returns the node's forwarding socket for a group.
func (m *member) route(group string) workload.Route {
	return workload.Route{Name: "socket-" + m.name, Socket: m.sockets + "-" + group + ".sock"}
}

func (m *member) role() string {
	if m.witness {
		return "witness"
	}
	return "data"
}

// writeConfig writes the configuration file. membership is from peersSetting or joinSetting.
func (m *member) writeConfig(membership string) error {
	var b strings.Builder
	fmt.Fprintf(&b, "cluster: %s\nnode: %s\nrole: %s\n", serialClusterName, m.name, m.role())
	fmt.Fprintf(&b, "data: %q\nlisten: %q\n", m.data, m.listen)
	fmt.Fprintf(&b, "admin: {socket: %q}\nsentinel: {listen: %q}\n", m.adminSocket(), m.sentinel)
	b.WriteString(serialSettings + membership)
	if !m.witness {
		b.WriteString("client: {forward: on, forward_wait: 5s}\n")
	}
	b.WriteString("groups:\n")
	for i, group := range serialGroups {
		fmt.Fprintf(&b, "  - name: %s\n", group)
		if !m.witness {
			fmt.Fprintf(&b, "    client: {socket: %q, tcp: %q}\n", m.route(group).Socket, m.tcp[i])
		}
	}
	return os.WriteFile(m.config, []byte(b.String()), 0o644)
}

func peersSetting(peers []*member) string {
	text := "peers:\n"
	for _, m := range peers {
		text += fmt.Sprintf("  - {name: %s, addr: %q, role: %s}\n", m.name, m.addr, m.role())
	}
	return text
}

func joinSetting(contacts []*member) string {
	text := "join:\n"
	for _, m := range contacts {
		text += fmt.Sprintf("  - %q\n", m.addr)
	}
	return text
}
