package setup

import "text/template"

// redisServerTemplate has only what connects the nodes. They listen on all addresses, because a
// container does not have that of its host.
var redisServerTemplate = template.Must(template.New("config").Funcs(template.FuncMap{
	"at": quotedAddr,
}).Parse(`# Node {{.Node.Name}} of the cluster {{.Cluster.Name}}.
{{- if not .Witness}} Name this file in REPLD_CONFIG, and start it as redis-server.{{end}}
cluster: {{.Cluster.Name}}
node: {{.Node.Name}}
{{- if .Witness}}
role: witness
data: {{.Paths.Data}}
{{- end}}
{{- if .Join}}
join: # the cluster supplies its peers and failover settings
{{- range .Join}}
  - {{at . $.Port}}
{{- end}}
{{- else}}
peers: # the same on every node
{{- range .Nodes}}
  - {name: {{.Name}}, addr: {{at .Host $.Port}}{{if .Witness}}, role: witness{{end}}}
{{- end}}
failover: {mode: automatic}
{{- if and .SyncPolicy (not .Witness)}}
sync: {policy: {{.SyncPolicy}}}{{if eq .SyncPolicy "shrink"}} # of two data nodes, one acknowledges writes alone while the other is down{{end}}
{{- end}}
{{- end}}
listen: {{at "" .Port}}
announce: {{at .Host .Port}}
tls: {ca: ca.crt, cert: {{.Node.Name}}.crt, key: {{.Node.Name}}.key}
admin: {http: "127.0.0.1:{{.AdminPort}}"}
`))
