//go:build linux && !portable

package main

import (
	"encoding/binary"
	"fmt"
	"net"

	"golang.org/x/net/icmp"
	"golang.org/x/net/ipv6"
	"golang.org/x/sys/unix"
)

// announce notifies all hosts on the link that ip is on this interface. It sends one gratuitous ARP
// request (RFC 5227) or unsolicited neighbor advertisement (RFC 4861).
func announce(link string, ip net.IP) error {
	ifi, err := net.InterfaceByName(link)
	if err != nil {
		return err
	}
	if v4 := ip.To4(); v4 != nil {
		return broadcastARP(ifi, v4)
	}
	return sendNeighborAdvert(ifi, ip)
}

var broadcastMAC = net.HardwareAddr{0xff, 0xff, 0xff, 0xff, 0xff, 0xff}

func broadcastARP(ifi *net.Interface, ip net.IP) error {
	if len(ifi.HardwareAddr) != 6 {
		return nil // not Ethernet, so there are no ARP caches to update
	}
	protocol := binary.NativeEndian.Uint16(binary.BigEndian.AppendUint16(nil, unix.ETH_P_ARP))
	fd, err := unix.Socket(unix.AF_PACKET, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, int(protocol))
	if err != nil {
		return fmt.Errorf("packet socket: %w", err)
	}
	defer unix.Close(fd)
	b := binary.BigEndian.AppendUint16(nil, 1)          // hardware type: Ethernet
	b = binary.BigEndian.AppendUint16(b, unix.ETH_P_IP) // protocol type: IPv4
	b = append(b, 6, 4)                                 // address lengths
	// request; some hosts ignore unsolicited replies.
	b = binary.BigEndian.AppendUint16(b, 1)
	b = append(append(b, ifi.HardwareAddr...), ip...) // sender
	b = append(append(b, make([]byte, 6)...), ip...)  // target: the same IP
	to := unix.SockaddrLinklayer{Protocol: protocol, Ifindex: ifi.Index, Halen: 6}
	copy(to.Addr[:], broadcastMAC)
	return unix.Sendto(fd, b, 0, &to)
}

func sendNeighborAdvert(ifi *net.Interface, ip net.IP) error {
	c, err := icmp.ListenPacket("ip6:ipv6-icmp", "::")
	if err != nil {
		return err
	}
	defer c.Close()
	p := c.IPv6PacketConn()
	if err := p.SetMulticastHopLimit(255); err != nil { // receivers ignore any other hop limit
		return err
	}
	const override = 1 << 5 // replace existing cache entries
	body := append([]byte{override, 0, 0, 0}, ip.To16()...)
	body = append(append(body, 2, 1), ifi.HardwareAddr...) // option: our link-layer address
	m := icmp.Message{Type: ipv6.ICMPTypeNeighborAdvertisement, Body: &icmp.RawBody{Data: body}}
	b, err := m.Marshal(nil) // the kernel fills in the checksum
	if err != nil {
		return err
	}
	_, err = p.WriteTo(b, &ipv6.ControlMessage{HopLimit: 255, IfIndex: ifi.Index}, &net.IPAddr{IP: net.IPv6linklocalallnodes, Zone: ifi.Name})
	return err
}
