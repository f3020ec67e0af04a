//go:build integration && linux && !portable

package main

import (
	"bytes"
	"encoding/binary"
	"log/slog"
	"net"
	"os"
	"os/exec"
	"testing"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"repld/test/support/testenv"
)

// TestHeld runs itself again in a new network namespace, so that it changes no address of the host.
func TestHeld(t *testing.T) {
	if os.Getenv("REPLD_OWN_NETWORK") != "" {
		testHeldInNamespace(t)
		return
	}
	if err := exec.Command("unshare", "-n", "true").Run(); err != nil {
		testenv.Missing(t, "root", "create a network namespace: %v", err)
	}
	inside := exec.CommandContext(t.Context(), "unshare", "-n", os.Args[0], "-test.run=^TestHeld$", "-test.v")
	inside.Env = append(os.Environ(), "REPLD_OWN_NETWORK=1")
	out, err := inside.CombinedOutput()
	if t.Log(string(out)); err != nil || !bytes.Contains(out, []byte("--- PASS: TestHeld")) {
		t.Fatal("the address does not behave: ", err)
	}
}

// The address is added and announced immediately. It stays while it is renewed, and is removed when
// it is dropped or no longer renewed.
func testHeldInNamespace(t *testing.T) {
	pair := &netlink.Veth{LinkAttrs: netlink.LinkAttrs{Name: "here"}, PeerName: "beside"}
	if err := netlink.LinkAdd(pair); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"here", "beside"} {
		link, err := netlink.LinkByName(name)
		if err == nil {
			err = netlink.LinkSetUp(link)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	here, err := net.InterfaceByName("here")
	if err != nil {
		t.Fatal(err)
	}
	for _, cidr := range []string{"192.0.2.50/24", "2001:db8::50/64"} {
		t.Run(cidr, func(t *testing.T) {
			heard := listen(t, "beside")
			h, err := newVirtualIP(cidr, "here", slog.New(slog.DiscardHandler))
			if err != nil {
				t.Fatal(err)
			}
			waitUntil(t, "the address is there", func() bool { // it expires unless it is renewed
				if err := h.Hold(); err != nil {
					t.Fatal(err)
				}
				return has(t, cidr)
			})
			ip := h.addr.IP
			if v4 := ip.To4(); v4 != nil {
				ip = v4
			}
			for frame := range heard {
				if bytes.Contains(frame, ip) && bytes.Contains(frame, here.HardwareAddr) {
					break
				}
			}
			// The kernel uses its own clock, which the test cannot control.
			waitUntil(t, "its time runs", func() bool { return remainingLifetime(t, cidr) < h.addr.ValidLft })
			waitUntil(t, "it is renewed", func() bool { return h.Hold() == nil && remainingLifetime(t, cidr) == h.addr.ValidLft })
			if err := h.Drop(); err != nil || has(t, cidr) {
				t.Fatal("a dropped address stays: ", err)
			}
			if err := h.Drop(); err != nil {
				t.Error("dropped twice: ", err)
			}
			if err := h.Hold(); err != nil {
				t.Fatal(err)
			}
			waitUntil(t, "an address that nobody renews is gone", func() bool { return !has(t, cidr) })
		})
	}
}

func has(t *testing.T, cidr string) bool { return remainingLifetime(t, cidr) >= 0 }

// remainingLifetime returns the address's remaining lifetime in seconds, or -1 if it is absent.
func remainingLifetime(t *testing.T, cidr string) int {
	t.Helper()
	link, err := netlink.LinkByName("here")
	if err != nil {
		t.Fatal(err)
	}
	all, err := netlink.AddrList(link, netlink.FAMILY_ALL)
	if err != nil {
		t.Fatal(err)
	}
	for _, a := range all {
		if a.IPNet.String() == cidr {
			return a.ValidLft
		}
	}
	return -1
}

func waitUntil(t *testing.T, what string, ok func() bool) {
	t.Helper()
	tick := time.NewTicker(20 * time.Millisecond)
	defer tick.Stop()
	for end := time.Now().Add(time.Minute); !ok(); <-tick.C {
		if time.Now().After(end) {
			testenv.TimedOut(t, "after a minute it is not so that %s", what)
		}
	}
}

// listen returns the frames that arrive at an interface from now on.
func listen(t *testing.T, name string) <-chan []byte {
	t.Helper()
	ifi, err := net.InterfaceByName(name)
	if err != nil {
		t.Fatal(err)
	}
	all := binary.NativeEndian.Uint16(binary.BigEndian.AppendUint16(nil, unix.ETH_P_ALL))
	fd, err := unix.Socket(unix.AF_PACKET, unix.SOCK_RAW|unix.SOCK_CLOEXEC, int(all))
	if err == nil {
		err = unix.Bind(fd, &unix.SockaddrLinklayer{Protocol: all, Ifindex: ifi.Index})
	}
	if err != nil {
		t.Fatal(err)
	}
	frames := make(chan []byte, 100)
	go func() { // until the process ends
		defer close(frames)
		for {
			b := make([]byte, 2048)
			n, err := unix.Read(fd, b)
			if err != nil {
				return
			}
			select {
			case frames <- b[:n]:
			default: // the test is no longer reading
			}
		}
	}()
	return frames
}
