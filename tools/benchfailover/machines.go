package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"repld/test/support/cluster/harness"
	"repld/test/support/netns"
	"repld/test/support/proc"
)

// machines simulates the hosts of a system with network namespaces. Without permission to create
// them, all processes share this host's network.
type machines struct {
	dir     string
	net     *netns.Net // the machines, then one for this program's clients; nil without namespaces
	servers map[string]*server
}

// server is a process on one of the machines.
type server struct {
	*proc.Process
	machine int
	args    []string
	log     string
}

const machineCount = 3

func newMachines(dir string) (*machines, error) {
	hosts, err := netns.New("a", "b", "c", "client")
	if err != nil && !errors.Is(err, netns.ErrUnavailable) {
		return nil, err
	}
	return &machines{dir: dir, net: hosts, servers: map[string]*server{}}, nil
}

func (m *machines) namespaces() bool     { return m.net != nil }
func (m *machines) path(n string) string { return filepath.Join(m.dir, n) }

// addr returns a machine's IP address. Without namespaces, all machines share one.
func (m *machines) addr(i int) string {
	if !m.namespaces() {
		return "127.0.0.1"
	}
	return m.net.Hosts[i].IP
}

// port returns base or, without namespaces, a distinct port for each machine.
func (m *machines) port(i, base int) int {
	if m.namespaces() {
		return base
	}
	return base + 10*i
}

func (m *machines) hostport(i, base int) string {
	return fmt.Sprintf("%s:%d", m.addr(i), m.port(i, base))
}

// dialFunc opens a connection, as [net.Dialer.DialContext] does.
type dialFunc func(ctx context.Context, network, addr string) (net.Conn, error)

// dial connects to an address on one of the machines.
func (m *machines) dial(ctx context.Context, network, addr string) (net.Conn, error) {
	if !m.namespaces() {
		return new(net.Dialer).DialContext(ctx, network, addr)
	}
	return m.net.Hosts[machineCount].Dial(ctx, network, addr)
}

// isolate drops all packets to and from a machine until heal is called. The link stays up, so no
// process is notified.
func (m *machines) isolate(i int) error { return m.net.Hosts[i].Unplug(0) }
func (m *machines) heal(i int) error    { return m.net.Hosts[i].Plug(0) }

// start starts or restarts the named process.
func (m *machines) start(name string, machine int, args ...string) (err error) {
	s := m.servers[name]
	if s == nil {
		s = &server{machine: machine, args: args, log: m.path(name + ".log")}
		m.servers[name] = s
	}
	command := exec.Command
	if m.namespaces() {
		command = m.net.Hosts[s.machine].Command
	}
	s.Process, err = proc.Start(command(s.args[0], s.args[1:]...), s.log)
	return err
}

// logsSince merges the slog lines that all processes wrote since the given time, in time order and
// labeled with the process name.
func (m *machines) logsSince(since time.Time) string {
	const layout = "2006-01-02T15:04:05.000Z"
	from := "time=" + since.UTC().Format(layout)
	var lines []string
	for name, p := range m.servers {
		text, err := os.ReadFile(p.log)
		if err != nil {
			continue
		}
		for line := range strings.Lines(string(text)) {
			if strings.HasPrefix(line, "time=") && len(line) > len(from) && line >= from {
				lines = append(lines, line[:len(from)]+" "+name+line[len(from):])
			}
		}
	}
	slices.Sort(lines)
	return strings.Join(lines, "")
}

func (m *machines) close() {
	for _, s := range m.servers {
		s.Kill()
	}
	if m.namespaces() {
		_ = m.net.Close() // the results are valid all the same
	}
}

// until calls ok until it returns nil.
func until(limit time.Duration, ok func() error) error {
	return harness.Until(context.Background(), limit, ok)
}
