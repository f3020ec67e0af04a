package setup

import (
	"bytes"
	"net"
	"strconv"
	"strings"
	"text/template"
)

// NodeConfig returns the configuration file of a node. Its paths are relative to the node's folder.
func (c *Cluster) NodeConfig(n Node) ([]byte, error) {
	var b bytes.Buffer
	text := configTemplate
	if c.RedisServer {
		text = redisServerTemplate
	}
	err := text.Execute(&b, struct {
		*Cluster
		Node
		Alone     bool
		SlotSpace string
		Groups    []shard
	}{c, n, len(c.Nodes) == 1 && !c.hasPeers, c.slotSpace, c.groups})
	return b.Bytes(), err
}

func quotedAddr(host string, port int) string {
	return strconv.Quote(net.JoinHostPort(host, strconv.Itoa(port)))
}

func isHostname(host string) bool { return net.ParseIP(host) == nil }

var configTemplate = template.Must(template.New("config").Funcs(template.FuncMap{
	"at": quotedAddr,
	// A host often resolves its own name to a loopback address, so for a host name only the port is
	// given.
	"here": func(host string, port int) string {
		if isHostname(host) {
			host = ""
		}
		return quotedAddr(host, port)
	},
	"named": isHostname,
	"list":  func(names []string) string { return "[" + strings.Join(names, ", ") + "]" },
}).Parse(`# Node {{.Node.Name}} of the cluster {{.Cluster.Name}}. ` + "`repld print-config` shows its settings." + `
cluster: {{.Cluster.Name}}
node: {{.Node.Name}}
{{- if .Witness}}
role: witness
{{- end}}
data: {{.Paths.Data}}
{{- if not .Alone}}
{{- if .Join}}
join: # the cluster supplies its peers and failover settings
{{- range .Join}}
  - {{at . $.Port}}
{{- end}}
{{- else}}
peers: # the same on every node
{{- range .Nodes}}
  - {name: {{.Name}}, addr: {{at .Host $.Port}}, {{if .Witness}}role: witness{{else}}client: {{at .Host $.ClientPort}}{{end}}}
{{- end}}
{{- end}}
{{- if named .Host}}
listen: {{here .Host .Port}}
announce: {{at .Host .Port}}
{{- else if and .Join .Groups}}
listen: {{at .Host .Port}}
{{- end}}
tls: {ca: ca.crt, cert: {{.Node.Name}}.crt, key: {{.Node.Name}}.key}
{{- if not .Join}}
failover: {mode: automatic}
{{- if and .SyncPolicy (not .Witness)}}
sync: {policy: {{.SyncPolicy}}}{{if eq .SyncPolicy "shrink"}} # of two data nodes, one acknowledges writes alone while the other is down{{end}}
{{- end}}
{{- end}}
{{- end}}
{{- if not .Witness}}
state: {cache: auto} # a quarter of the memory
client:
  socket: {{.Paths.Run}}/client.sock
{{- if not .Alone}}
  forward: on # the socket also works while this node is a standby
{{- end}}
{{- if not .Groups}}
  tcp: {{if .Address}}{{at "" .ClientPort}}{{else}}{{here .Host .ClientPort}}{{end}}
{{- end}}
{{- if and .Alone (or .Address (named .Host))}}
  announce: {{at .Host .ClientPort}}
{{- end}}
{{- if .ForwardPort}}
  forward_listen: {{if .Address}}{{at "" .ForwardPort}}{{else}}{{here .Host .ForwardPort}}{{end}} # takes writes in every role
{{- end}}
{{- if .Address}}
  address_from: /run/repld-address/socket # {{.Address}} moves with the active
{{- end}}
  tls_cert: {{.Node.Name}}.crt
  tls_key: {{.Node.Name}}.key
{{- if not .NoClientCerts}}
  tls_ca: client-ca.crt # clients over TCP show a certificate of this authority
{{- end}}
  debug_sleep: false
  password_file: password
  acl_file: users.acl
  replicated_users: true # see replctl user
{{- if .From}}
  remove_copied_users: false # it takes the place of another cluster, with its logins
{{- else}}
  remove_copied_users: true # a copy of another cluster's data does not accept its logins
{{- end}}
{{- if .Archive}}
archive: {url: {{printf "%q" .Archive}}{{with .BackupEvery}}, backup_every: {{.}}{{end}}{{with .Retain}}, retain: {{.}}{{end}}
{{- with .ArchiveKey}}, key_file: {{printf "%q" .}}{{end}}}
{{- end}}
{{- end}}
{{- if not .Alone}}
sentinel: {listen: {{here .Host .SentinelPort}},{{if named .Host}} announce: {{at .Host .SentinelPort}},{{end}} tls_cert: {{.Node.Name}}.crt, tls_key: {{.Node.Name}}.key}
{{- end}}
admin: {socket: {{.Paths.Run}}/admin.sock, http: "127.0.0.1:{{.AdminPort}}"}
{{- if eq .Shards 1}}
slots: 0-16383 # clients use the Redis Cluster protocol
{{- else if .Groups}}
slot_space: "{{.SlotSpace}}"
groups: # with their first members; replctl slots status shows the current ones
{{- range .Groups}}
  - {name: {{.Name}}, slots: {{printf "%q" .Slots}}, nodes: {{list .Nodes}}
{{- with .Witnesses}}, witnesses: {{list .}}{{end}}, client: {tcp: {{here $.Host .Port}}}
{{- if not $.Join}}, failover: {preferred: {{index .Nodes 0}}, take_back: 5m
{{- if eq (index .Nodes 0) $.Node.Name}}, priority: 1{{end}}}{{end}}}
{{- end}}
{{- end}}
`))
