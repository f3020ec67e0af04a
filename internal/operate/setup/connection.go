package setup

import (
	"fmt"
	"net"
	"strconv"
	"strings"
)

// ConnectionFile, in a user's folder, holds its connection settings as environment variables, in
// the syntax that shells, systemd and container runtimes share.
const ConnectionFile = "connection.env"

func (c *Cluster) connectionSettings(u User, password string) []byte {
	var nodes, sentinels, forwarding []string
	for _, n := range c.Nodes {
		sentinels = append(sentinels, net.JoinHostPort(n.Host, strconv.Itoa(c.SentinelPort)))
		if !n.Witness {
			for _, port := range c.clientPorts(n.Name) {
				nodes = append(nodes, net.JoinHostPort(n.Host, strconv.Itoa(port)))
			}
			forwarding = append(forwarding, net.JoinHostPort(n.Host, strconv.Itoa(c.ForwardPort)))
		}
	}
	socket := `# On a data node, for members of the system group repld:
REDIS_SOCKET=/run/repld/client.sock
# From other machines:`
	if c.Shards > 0 {
		socket = "# Use a Redis Cluster client, with REDIS_NODES as its seeds."
	}
	text := fmt.Appendf(nil, `# Connection settings of user %[1]s. Paths are relative to this folder.
REDIS_USERNAME=%[1]s
REDIS_PASSWORD=%[2]s
%[4]s
REDIS_TLS_CA=ca.crt
REDIS_TLS_CERT=%[1]s.crt
REDIS_TLS_KEY=%[1]s.key
REDIS_NODES=%[3]s
`, u.Name, password, strings.Join(nodes, ","), socket)
	if c.ForwardPort != 0 {
		text = fmt.Appendf(text, "# Each of these takes writes:\nREDIS_FORWARDING_NODES=%s\n", strings.Join(forwarding, ","))
	}
	if len(c.Nodes) == 1 || c.Shards > 0 {
		return text // a single node serves no Sentinel API, and cluster clients need none
	}
	return fmt.Appendf(text, "REDIS_SENTINELS=%s\nREDIS_MASTER_NAME=%s\n",
		strings.Join(sentinels, ","), c.Name)
}
