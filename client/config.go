package client

import (
	"crypto/tls"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"strings"

	"go.yaml.in/yaml/v3"
)

// nodeConfig is the part of a node's configuration file that a client needs. Other settings are
// ignored.
type nodeConfig struct {
	Cluster string
	Data    string
	Role    string
	Peers   []struct{ Name, Addr, Client, Role string }
	Node    string
	Client  struct {
		Socket       string
		TCP          string `yaml:"tcp"`
		TLSCert      string `yaml:"tls_cert"`
		PasswordFile string `yaml:"password_file"`
	}
	Sentinel struct {
		Listen, Announce, Name string
		TLSCert                string `yaml:"tls_cert"`
	}
}

// FromConfig builds Options from the configuration file of a node, usually the one on this host. It
// reads that node's client socket and Sentinel endpoint, and the client addresses of all nodes. It
// does not see the node's flags or REPLD_ environment variables.
//
// The password is read from client.password_file if this process has permission. An application
// with its own user should set User and Password afterwards. If the nodes use TLS, the TLS and
// SentinelTLS options trust the system's CAs; set their RootCAs to use another CA.
//
// Only the node's user can read the file that replctl init writes. Use [FromFolder] instead.
func FromConfig(path string) (Options, error) {
	text, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrPermission) {
		return Options{}, fmt.Errorf("client: %w; use FromFolder with the folder of a user", err)
	}
	if err != nil {
		return Options{}, fmt.Errorf("client: %w", err)
	}
	var c nodeConfig
	if err := yaml.Unmarshal(text, &c); err != nil {
		return Options{}, fmt.Errorf("client: %s: %w", path, err)
	}
	folder, err := filepath.Abs(filepath.Dir(path))
	if err != nil {
		return Options{}, fmt.Errorf("client: %s: %w", path, err)
	}
	in := func(p string) string {
		if p == "" || filepath.IsAbs(p) {
			return p
		}
		return filepath.Join(folder, p)
	}
	var o Options
	o.Addrs = c.addrs(in)
	if c.Client.TLSCert != "" {
		o.TLS = &tls.Config{MinVersion: tls.VersionTLS12}
	}
	if at := firstDialable(c.Sentinel.Announce, c.Sentinel.Listen); at != "" {
		o.Sentinels, o.Name = []string{at}, c.Sentinel.Name
		if o.Name == "" {
			o.Name = c.Cluster
		}
		if c.Sentinel.TLSCert != "" {
			o.SentinelTLS = &tls.Config{MinVersion: tls.VersionTLS12}
		}
	}
	if len(o.Addrs)+len(o.Sentinels) == 0 {
		return Options{}, fmt.Errorf("client: %s contains no client address", path)
	}
	if c.Client.PasswordFile != "" {
		secret, err := os.ReadFile(in(c.Client.PasswordFile))
		if err != nil && !errors.Is(err, fs.ErrPermission) {
			return Options{}, fmt.Errorf("client: password: %w", err)
		}
		o.Password = strings.TrimRight(string(secret), "\r\n")
	}
	return o, nil
}

// addrs returns this node's socket and the TCP client address of each node. A peer without a
// configured client address is assumed to use the same port as this node.
func (c *nodeConfig) addrs(in func(string) string) (out []string) {
	add := func(a string) {
		if a != "" {
			out = append(out, a)
		}
	}
	if c.Role != "witness" {
		socket := in(c.Client.Socket)
		if socket == "" && c.Data != "" {
			socket = filepath.Join(in(c.Data), "client.sock")
		}
		add(socket)
		add(firstDialable(c.Client.TCP))
	}
	host, port, err := net.SplitHostPort(c.Client.TCP)
	everywhere := err == nil && (host == "" || !isLoopback(host))
	for _, p := range c.Peers {
		peer, _, err := net.SplitHostPort(p.Addr)
		switch {
		case p.Role == "witness", p.Name == c.Node && p.Client == "":
		case strings.Contains(p.Client, "/"): // a socket on that node's host
		case p.Client != "":
			add(p.Client)
		case everywhere && err == nil:
			add(net.JoinHostPort(peer, port))
		}
	}
	return out
}

func isLoopback(host string) bool {
	ip := net.ParseIP(host)
	return host == "localhost" || ip != nil && ip.IsLoopback()
}

// firstDialable returns the first valid address, with a wildcard host replaced by 127.0.0.1.
func firstDialable(addrs ...string) string {
	for _, a := range addrs {
		host, port, err := net.SplitHostPort(a)
		if err != nil {
			continue
		}
		if ip := net.ParseIP(host); host == "" || ip != nil && ip.IsUnspecified() {
			return net.JoinHostPort("127.0.0.1", port)
		}
		return a
	}
	return ""
}
