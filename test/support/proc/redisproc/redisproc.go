// Package redisproc configures the Redis and Valkey processes of tests and benchmarks. It returns
// their arguments, because a benchmark starts them on its simulated machines. A test passes them to
// package proctest.
package redisproc

import (
	"cmp"
	"fmt"
	"net"
	"os"
	"path/filepath"
)

// Server is a master or a replica. It saves no snapshots.
type Server struct {
	Dir       string
	Socket    string   // optional
	Addr      string   // HOST:PORT; optional
	ReplicaOf string   // HOST:PORT; optional
	Durable   bool     // it syncs each write before the reply, as repld does
	Options   []string // further arguments, which take precedence
}

// Args returns the arguments of redis-server.
func (s Server) Args() []string {
	args := append(listen(s.Socket, s.Addr), "--dir", s.Dir, "--save", "")
	if s.Durable {
		args = append(args, "--appendonly", "yes", "--appendfsync", "always")
	}
	if s.ReplicaOf != "" {
		host, port := split(s.ReplicaOf)
		args = append(args, "--replicaof", host, port)
	}
	return append(args, s.Options...)
}

// Sentinel monitors one master.
type Sentinel struct {
	File     string // where its configuration is written
	Socket   string // optional
	Addr     string // HOST:PORT
	Name     string // of the master
	Master   string // HOST:PORT
	Quorum   int
	Settings map[string]int // for the master, such as failover-timeout
}

// Configure writes s.File, and returns the arguments of redis-server.
func (s Sentinel) Configure() ([]string, error) {
	host, port := split(s.Master)
	text := fmt.Appendf(nil, "sentinel monitor %s %s %s %d\n", s.Name, host, port, s.Quorum)
	for setting, value := range s.Settings {
		text = fmt.Appendf(text, "sentinel %s %s %d\n", setting, s.Name, value)
	}
	args := []string{s.File, "--sentinel", "--dir", filepath.Dir(s.File), "--protected-mode", "no"}
	return append(args, listen(s.Socket, s.Addr)...), os.WriteFile(s.File, text, 0o600)
}

func listen(socket, addr string) []string {
	host, port := split(addr)
	args := []string{"--port", cmp.Or(port, "0")}
	if host != "" {
		args = append(args, "--bind", host)
	}
	if socket != "" {
		args = append(args, "--unixsocket", socket)
	}
	return args
}

// split returns empty strings for an absent address.
func split(addr string) (host, port string) {
	host, port, _ = net.SplitHostPort(addr)
	return host, port
}
