// Package netns simulates machines with network namespaces. Two bridges connect them, and each
// machine has an address on both. They are isolated from the host's network.
package netns

import (
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"testing"

	"github.com/vishvananda/netns"

	"repld/internal/testutil/testenv"
)

// Host is one machine.
type Host struct {
	Name      string
	IP        string
	SecondIP  string // its address on the second network
	net       *Net
	port      int
	namespace string
}

// Net is a set of connected machines.
type Net struct {
	t        testing.TB
	hosts    map[string]*Host
	switchNS string // the namespace of the switch
}

// New makes machines with these names. It skips the test where that is not possible.
func New(t testing.TB, names ...string) *Net {
	t.Helper()
	testenv.Program(t, "ip")
	n := &Net{t: t, hosts: map[string]*Host{}, switchNS: fmt.Sprintf("repld%d", os.Getpid())}
	if out, err := exec.Command("ip", "netns", "add", n.switchNS).CombinedOutput(); err != nil {
		testenv.Missing(t, "root", "create a network namespace: %v: %s", err, out)
	}
	t.Cleanup(func() { n.ip("netns delete " + n.switchNS) })
	for network := range 2 {
		n.ip(fmt.Sprintf("-n %s link add switch%d up type bridge", n.switchNS, network))
	}
	for i, name := range names {
		h := &Host{Name: name, IP: fmt.Sprintf("10.77.0.%d", i+1), SecondIP: fmt.Sprintf("10.77.1.%d", i+1), net: n, port: i, namespace: n.switchNS + name}
		n.hosts[name] = h
		n.ip("netns add " + h.namespace)
		t.Cleanup(func() { n.ip("netns delete " + h.namespace) })
		for network, ip := range []string{h.IP, h.SecondIP} {
			n.ip(fmt.Sprintf("-n %s link add eth%d up type veth peer name port%[2]d-%d netns %s", h.namespace, network, i, n.switchNS))
			n.ip(fmt.Sprintf("-n %s addr add %s/24 dev eth%d", h.namespace, ip, network))
			h.Plug(network)
		}
		n.ip("-n " + h.namespace + " link set lo up")
	}
	return n
}

func (n *Net) ip(args string) {
	n.t.Helper()
	if out, err := exec.Command("ip", strings.Fields(args)...).CombinedOutput(); err != nil {
		n.t.Errorf("ip %s: %v: %s", args, err, out)
	}
}

// Host returns the machine with this name.
func (n *Net) Host(name string) *Host { return n.hosts[name] }

// Plug connects the machine with network 0 or 1.
func (h *Host) Plug(network int) {
	h.net.ip(fmt.Sprintf("-n %s link set port%d-%d master switch%[2]d up", h.net.switchNS, network, h.port))
}

// Unplug makes a network silently drop all traffic to and from the machine.
func (h *Host) Unplug(network int) {
	h.net.ip(fmt.Sprintf("-n %s link set port%d-%d nomaster", h.net.switchNS, network, h.port))
}

// Command returns a command that runs on the machine. No wrapper process remains, so signals reach
// the program itself.
func (h *Host) Command(name string, args ...string) *exec.Cmd {
	return exec.Command("nsenter", append([]string{"--net=/run/netns/" + h.namespace, name}, args...)...)
}

// Do calls f in the machine's network namespace. This applies only to sockets that f's own
// goroutine creates.
func (h *Host) Do(f func() error) error {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	ours, err := netns.Get()
	if err != nil {
		return err
	}
	defer ours.Close()
	theirs, err := netns.GetFromName(h.namespace)
	if err != nil {
		return err
	}
	defer theirs.Close()
	if err := netns.Set(theirs); err != nil {
		return err
	}
	defer func() {
		if err := netns.Set(ours); err != nil {
			panic(fmt.Sprintf("a thread is left on host %s: %v", h.Name, err))
		}
	}()
	return f()
}

// Dial connects from the machine to an IP address and port.
func (h *Host) Dial(ctx context.Context, network, addr string) (conn net.Conn, err error) {
	err = h.Do(func() error {
		conn, err = new(net.Dialer).DialContext(ctx, network, addr)
		return err
	})
	return conn, err
}
