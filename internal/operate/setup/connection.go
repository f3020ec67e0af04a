package setup

import (
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
)

// ConnectionFile, in a user's folder, holds its connection settings as environment variables, in
// the syntax that shells, systemd and container runtimes share.
const ConnectionFile = "connection.env"

// ConnectionSettings returns the [ConnectionFile] of a user.
func (c *Cluster) ConnectionSettings(u User, password string) []byte {
	var nodes, sentinels, forwarding []string
	for _, n := range c.Nodes {
		sentinels = addSentinel(sentinels, net.JoinHostPort(n.Host, strconv.Itoa(c.SentinelPort)), n)
		if !n.Witness {
			for _, port := range c.clientPorts(n.Name) {
				nodes = append(nodes, net.JoinHostPort(n.Host, strconv.Itoa(port)))
			}
			forwarding = append(forwarding, net.JoinHostPort(n.Host, strconv.Itoa(c.ForwardPort)))
		}
	}
	socket := `# Connect through an agent: repld agent --from THIS_FOLDER --socket PATH
# Without one, members of the system group repld on a data node can use that node's socket:
REDIS_SOCKET=` + c.Paths().Run + `/client.sock
# An agent, or a client without one, connects with these:`
	if c.NoSocket {
		socket = "# An agent, or a client without one, connects with these:"
	}
	if c.Shards > 0 {
		socket = "# Use a Redis Cluster client, with REDIS_NODES as its seeds."
	}
	security := "REDIS_TLS_CA=ca.crt\n" + c.certSettings(u, "REDIS_TLS_CERT", "REDIS_TLS_KEY")
	if c.InsecureClients {
		security = "REDIS_INSECURE=true\n"
	}
	text := fmt.Appendf(nil, `# Connection settings of user %[1]s. Paths are relative to this folder.
REDIS_USERNAME=%[1]s
REDIS_PASSWORD=%[2]s
%[4]s
%[5]sREDIS_NODES=%[3]s
`, u.Name, password, strings.Join(nodes, ","), socket, security)
	if c.ForwardPort != 0 {
		text = fmt.Appendf(text, "# Each of these takes writes:\nREDIS_FORWARDING_NODES=%s\n", strings.Join(forwarding, ","))
	}
	if len(c.Nodes) == 1 || c.Shards > 0 {
		return text // a single node serves no Sentinel API, and cluster clients need none
	}
	return fmt.Appendf(text, "REDIS_SENTINELS=%s\nREDIS_MASTER_NAME=%s\n",
		strings.Join(sentinels, ","), c.Name)
}

// addSentinel adds the address of n to a list of Sentinels, in front if n is a witness. Many
// libraries use the first Sentinel that answers, and a witness is never lost with the active.
func addSentinel(sentinels []string, addr string, n Node) []string {
	if n.Witness {
		return slices.Insert(sentinels, 0, addr)
	}
	return append(sentinels, addr)
}

// ExporterFile, in the folder of a user with [RoleMonitor], is like [ConnectionFile], but has the
// variables that redis_exporter reads.
const ExporterFile = "exporter.env"

func (c *Cluster) exporterSettings(u User, password string) []byte {
	return fmt.Appendf(nil, `# Settings of redis_exporter. Paths are relative to this folder. Add -redis.addr rediss://HOST:PORT,
# with one of REDIS_NODES in %s.
REDIS_USER=%s
REDIS_PASSWORD=%s
REDIS_EXPORTER_TLS_CA_CERT_FILE=ca.crt
%s`, ConnectionFile, u.Name, password, c.certSettings(u, "REDIS_EXPORTER_TLS_CLIENT_CERT_FILE", "REDIS_EXPORTER_TLS_CLIENT_KEY_FILE"))
}

// certSettings returns the lines that set two variables to a user's certificate and key, if users
// have those.
func (c *Cluster) certSettings(u User, cert, key string) string {
	if c.NoClientCerts {
		return ""
	}
	return fmt.Sprintf("%s=%s.crt\n%s=%[2]s.key\n", cert, u.Name, key)
}
