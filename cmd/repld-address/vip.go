//go:build linux && !portable

package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"sync"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"repld/internal/operate/vip"
)

// virtualIP is the address and its interface. The kernel removes the address unless it is renewed.
type virtualIP struct {
	addr   netlink.Addr
	link   string
	logger *slog.Logger

	mu   sync.Mutex
	quit context.CancelFunc // stops the announcements; nil while the address is not held
}

var _ vip.Interface = (*virtualIP)(nil)

func newVirtualIP(cidr, link string, logger *slog.Logger) (*virtualIP, error) {
	ip, network, err := net.ParseCIDR(cidr)
	if err != nil {
		return nil, fmt.Errorf("%q is not an address with a prefix length, like 192.0.2.50/24", cidr)
	}
	if link == "" {
		if link, err = interfaceForIP(ip, network); err != nil {
			return nil, err
		}
	}
	if _, err := netlink.LinkByName(link); err != nil {
		return nil, fmt.Errorf("interface %s: %w", link, err)
	}
	h := &virtualIP{link: link, logger: logger}
	seconds := int(vip.Lifetime / time.Second)
	h.addr.IPNet, h.addr.ValidLft, h.addr.PreferedLft = &net.IPNet{IP: ip, Mask: network.Mask}, seconds, seconds
	if ip.To4() == nil {
		// Skip duplicate address detection: the old active may still have the address briefly.
		h.addr.Flags = unix.IFA_F_NODAD
	}
	return h, nil
}

// interfaceForIP returns the interface that has an address in the same network as ip.
func interfaceForIP(ip net.IP, network *net.IPNet) (string, error) {
	addrs, err := netlink.AddrList(nil, netlink.FAMILY_ALL)
	if err != nil {
		return "", fmt.Errorf("list addresses: %w", err)
	}
	for _, a := range addrs {
		if network.Contains(a.IP) && !a.IP.Equal(ip) {
			link, err := netlink.LinkByIndex(a.LinkIndex)
			if err != nil {
				return "", err
			}
			return link.Attrs().Name, nil
		}
	}
	return "", fmt.Errorf("no interface of this machine has an address in %s: name one with --interface", network)
}

// Hold implements vip.Interface.
func (h *virtualIP) Hold() error {
	h.mu.Lock()
	defer h.mu.Unlock()
	link, err := netlink.LinkByName(h.link) // the index changes if the interface is recreated
	if err != nil {
		return fmt.Errorf("interface %s: %w", h.link, err)
	}
	if err := netlink.AddrReplace(link, &h.addr); err != nil {
		return fmt.Errorf("add %s to %s: %w", h.addr.IPNet, h.link, err)
	}
	if h.quit == nil {
		ctx, quit := context.WithCancel(context.Background())
		h.quit = quit
		go h.announce(ctx)
	}
	return nil
}

// Drop implements vip.Interface.
func (h *virtualIP) Drop() error {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.quit != nil {
		h.quit()
		h.quit = nil
	}
	link, err := netlink.LinkByName(h.link)
	if err == nil {
		err = netlink.AddrDel(link, &h.addr)
	}
	if errors.Is(err, unix.EADDRNOTAVAIL) {
		return nil // already expired
	}
	return err
}

// announce advertises the address while this host holds it, because neighbors have cached the
// previous owner. It repeats quickly at first, since a packet may be lost or a frozen former active
// may keep the address until it expires. It then repeats slowly to refresh the tables of switches.
func (h *virtualIP) announce(ctx context.Context) {
	for n := 0; ; n++ {
		if err := announce(h.link, h.addr.IP); err != nil && n == 0 {
			h.logger.Warn("cannot announce the address; hosts that cached the former active will be slow to find this one", "error", err)
		}
		wait := 30 * time.Second
		switch {
		case n < 5:
			wait = 20 * time.Millisecond << n
		case n < 10:
			wait = time.Second
		}
		select {
		case <-time.After(wait):
		case <-ctx.Done():
			return
		}
	}
}
