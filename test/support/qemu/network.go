// Package qemu runs Debian guests under QEMU's software emulation, from the files that image.sh
// writes. An error fails the test.
//
// The test must run as root in a network namespace of its own, because each guest offers a shell
// without a login. Two bridges let it reach a guest that is cut off from the others:
//
//	test ── front ── uplink ── back ── guests
//	          └── a guest that is cut off; its port and the uplink are isolated from each other
package qemu

import (
	"fmt"
	"os/exec"
	"strings"
	"testing"
	"time"
)

// Network is a set of connected guests.
type Network struct {
	Guests []*Guest

	t       testing.TB
	image   string // the directory of image.sh
	dir     string // for disks and monitor sockets
	started time.Time
	taps    int // created so far
}

// Start boots guests with these names, and with the addresses from 10.77.0.1 on. They end with the
// test.
func Start(t testing.TB, image string, names ...string) *Network {
	n := &Network{t: t, image: image, dir: t.TempDir(), started: time.Now()}
	n.run("ip link add front address 52:54:00:00:00:fe up type bridge")
	n.run("ip link add back arp off up type bridge") // or it would answer for the address of front
	n.run("ip link add uplink master front up type veth peer name downlink")
	n.run("ip link set downlink master back up")
	n.run("ip link set uplink type bridge_slave isolated on")
	n.run("ip address add 10.77.0.254/24 dev front")
	for i, name := range names {
		g := &Guest{Name: name, IP: fmt.Sprint("10.77.0.", i+1), mac: fmt.Sprintf("52:54:00:00:00:%02x", i+1), net: n}
		// A paused guest answers no ARP request, but should find packets waiting when it resumes.
		n.run("ip neighbor add %s lladdr %s dev front", g.IP, g.mac)
		g.createDisks()
		g.PowerOn()
		n.Guests = append(n.Guests, g)
	}
	return n
}

// Cut silently drops the traffic between the guest and all others, until [Guest.Connect] or
// [Guest.PowerOn].
func (g *Guest) Cut() {
	g.net.run("ip link set %s master front", g.tap)
	g.net.run("ip link set %s type bridge_slave isolated on", g.tap)
	g.net.run("ip link set front type bridge fdb_flush")
}

// Connect ends [Guest.Cut].
func (g *Guest) Connect() { g.net.run("ip link set %s master back up", g.tap) }

func (n *Network) run(format string, args ...any) {
	n.t.Helper()
	words := strings.Fields(fmt.Sprintf(format, args...))
	n.exec(words[0], words[1:]...)
}

func (n *Network) exec(program string, args ...string) {
	n.t.Helper()
	cmd := exec.Command(program, args...)
	if out, err := cmd.CombinedOutput(); err != nil {
		n.t.Fatalf("%s: %v\n%s", cmd, err, out)
	}
}
