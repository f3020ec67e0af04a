// Package setup writes what the nodes of a new cluster need to start: a folder for each, with its configuration, its certificate, and the password of the services.
package setup

import (
	"bytes"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"text/template"

	"repld/internal/operate/certs"
)

// Node is one machine of the cluster.
type Node struct {
	Name, Host string
	Witness    bool // votes, and holds no data
}

// Cluster is what is to be set up.
type Cluster struct {
	Name                           string
	Nodes                          []Node
	Dir                            string // gets a folder for each node, and one for the authority
	Port, ClientPort, SentinelPort int
	Address                        string    // with its prefix length: moves with the active; "" for none
	Archive                        string    // URL that backups and the log go to; "" for none
	Also                           []string  // further names under which clients reach the active
	Rand                           io.Reader // default crypto/rand
}

// Names of the files in a node's folder, beside NAME.crt and NAME.key.
const (
	ConfigFile   = "repld.yml"
	PasswordFile = "password"
	AddressFile  = "address.env" // for repld-address
	AuthorityDir = "ca"
)

// ParseNode reads NAME=HOST or NAME=HOST:witness. An IPv6 address stands in brackets before a role.
func ParseNode(s string) (n Node, err error) {
	name, host, ok := strings.Cut(s, "=")
	if host, n.Witness = strings.CutSuffix(host, ":witness"); n.Witness || strings.HasPrefix(host, "[") {
		host = strings.TrimSuffix(strings.TrimPrefix(host, "["), "]")
	}
	if !ok || name == "" || host == "" || strings.ContainsAny(host, " /\"'{}[]") || strings.Contains(host, ":") && net.ParseIP(host) == nil {
		return n, fmt.Errorf("%q: want NAME=HOST, or NAME=HOST:witness, HOST being how the other nodes reach it", s)
	}
	n.Name, n.Host = name, host
	return n, nil
}

// Check says why these nodes cannot be a cluster that takes care of itself.
func (c *Cluster) Check() error {
	data, names, hosts := 0, map[string]bool{}, map[string]string{}
	for _, n := range c.Nodes {
		switch other := hosts[n.Host]; {
		case names[n.Name]:
			return fmt.Errorf("two nodes are named %s", n.Name)
		case other != "":
			return fmt.Errorf("%s and %s are both at %s: what breaks that machine would break both", other, n.Name, n.Host)
		}
		names[n.Name], hosts[n.Host] = true, n.Name
		if !n.Witness {
			data++
		}
	}
	if c.Address != "" {
		if _, _, err := net.ParseCIDR(c.Address); err != nil {
			return fmt.Errorf("address %q: want a free address of the nodes' network with its prefix length, like 192.0.2.50/24", c.Address)
		}
	}
	switch {
	case data == 0:
		return errors.New("no node holds data: name at least one without :witness")
	case len(c.Nodes) == 2:
		return errors.New("two nodes cannot know which of them is cut off: add a small third machine that votes and holds no data, as w=HOST:witness")
	case data == 1 && len(c.Nodes) > 1:
		return errors.New("a single node with data has nobody to take over: add one, or leave the witnesses out")
	}
	return nil
}

// Write makes all files. Nothing that exists is replaced.
func (c *Cluster) Write() error {
	if err := c.Check(); err != nil {
		return err
	}
	if c.Rand == nil {
		c.Rand = rand.Reader
	}
	password := make([]byte, 16)
	if _, err := io.ReadFull(c.Rand, password); err != nil {
		return fmt.Errorf("draw a password: %w", err)
	}
	request := certs.Request{Dir: filepath.Join(c.Dir, AuthorityDir), Cluster: c.Name, Algorithm: certs.P256, Rand: c.Rand} // known to the clients of all languages
	if _, err := certs.InitCA(request); err != nil {
		return err
	}
	for _, n := range c.Nodes {
		request.Node, request.Hosts = n.Name, append([]string{n.Host}, c.Also...)
		if shared, _, err := net.ParseCIDR(c.Address); err == nil {
			request.Hosts = append(request.Hosts, shared.String())
		}
		if _, err := certs.Issue(request); err != nil {
			return err
		}
		if err := c.writeNode(n, fmt.Sprintf("%x\n", password)); err != nil {
			return err
		}
	}
	return nil
}

// writeNode makes a node's folder. What the authority has made for it moves there.
func (c *Cluster) writeNode(n Node, password string) error {
	dir, from := filepath.Join(c.Dir, n.Name), filepath.Join(c.Dir, AuthorityDir)
	if err := os.Mkdir(dir, 0o700); err != nil {
		return fmt.Errorf("folder of node %s: %w", n.Name, err)
	}
	config, err := c.Config(n)
	if err != nil {
		return err
	}
	ca, err := os.ReadFile(filepath.Join(from, certs.CACert))
	if err != nil {
		return fmt.Errorf("certificate of the authority: %w", err)
	}
	files := map[string][]byte{ConfigFile: config, certs.CACert: ca}
	if !n.Witness {
		files[PasswordFile] = []byte(password)
		if c.Address != "" {
			files[AddressFile] = []byte("ADDRESS=" + c.Address + "\n")
		}
	}
	for name, content := range files {
		if err := os.WriteFile(filepath.Join(dir, name), content, 0o600); err != nil {
			return fmt.Errorf("file of node %s: %w", n.Name, err)
		}
	}
	for _, name := range []string{n.Name + ".key", n.Name + ".crt"} {
		if err := os.Rename(filepath.Join(from, name), filepath.Join(dir, name)); err != nil {
			return fmt.Errorf("certificate of node %s: %w", n.Name, err)
		}
	}
	return nil
}

// Config is the configuration of a node. Relative paths in it start at its folder.
func (c *Cluster) Config(n Node) ([]byte, error) {
	var b bytes.Buffer
	err := configText.Execute(&b, struct {
		*Cluster
		Node
		Alone bool
	}{c, n, len(c.Nodes) == 1})
	return b.Bytes(), err
}

func at(host string, port int) string {
	return strconv.Quote(net.JoinHostPort(host, strconv.Itoa(port)))
}

func named(host string) bool { return net.ParseIP(host) == nil }

var configText = template.Must(template.New("config").Funcs(template.FuncMap{
	"at": at,
	// A machine often knows its own name as a loopback address: then only the port is given.
	"here": func(host string, port int) string {
		if named(host) {
			host = ""
		}
		return at(host, port)
	},
	"named": named,
}).Parse(`# Node {{.Node.Name}} of the cluster {{.Cluster.Name}}. ` + "`repld print-config` shows every setting that is in force." + `
cluster: {{.Cluster.Name}}
node: {{.Node.Name}}
{{- if .Witness}}
role: witness
{{- end}}
data: /var/lib/repld
{{- if not .Alone}}
peers: # the same on every node
{{- range .Nodes}}
  - {name: {{.Name}}, addr: {{at .Host $.Port}}, {{if .Witness}}role: witness{{else}}client: {{at .Host $.ClientPort}}{{end}}}
{{- end}}
{{- if named .Host}}
listen: {{here .Host .Port}}
announce: {{at .Host .Port}}
{{- end}}
tls: {ca: ca.crt, cert: {{.Node.Name}}.crt, key: {{.Node.Name}}.key}
failover: {mode: automatic}
{{- end}}
{{- if not .Witness}}
client:
  socket: /run/repld/client.sock
  tcp: {{if .Address}}{{at "" .ClientPort}}{{else}}{{here .Host .ClientPort}}{{end}}
{{- if .Address}}
  address_from: /run/repld-address/socket # {{.Address}} moves with the active
{{- end}}
  tls_cert: {{.Node.Name}}.crt
  tls_key: {{.Node.Name}}.key
  password_file: password
{{- if .Archive}}
archive: {url: {{printf "%q" .Archive}}}
{{- end}}
{{- end}}
{{- if not .Alone}}
sentinel: {listen: {{here .Host .SentinelPort}},{{if named .Host}} announce: {{at .Host .SentinelPort}},{{end}} tls_cert: {{.Node.Name}}.crt, tls_key: {{.Node.Name}}.key}
{{- end}}
admin: {socket: /run/repld/admin.sock, http: "127.0.0.1:7680"}
`))
