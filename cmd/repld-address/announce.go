package main

import (
	"encoding/binary"
	"fmt"
	"net"

	"golang.org/x/net/icmp"
	"golang.org/x/net/ipv6"
	"golang.org/x/sys/unix"
)

// announce says once to all machines on the link of an interface that ip is here: by a gratuitous ARP request (RFC 5227), or an unsolicited neighbour advertisement (RFC 4861).
func announce(link string, ip net.IP) error {
	ifi, err := net.InterfaceByName(link)
	if err != nil {
		return err
	}
	if v4 := ip.To4(); v4 != nil {
		return broadcastARP(ifi, v4)
	}
	return advertise(ifi, ip)
}

var everybody = net.HardwareAddr{0xff, 0xff, 0xff, 0xff, 0xff, 0xff}

func broadcastARP(ifi *net.Interface, ip net.IP) error {
	if len(ifi.HardwareAddr) != 6 {
		return nil // no Ethernet, nobody who remembers
	}
	protocol := binary.NativeEndian.Uint16(binary.BigEndian.AppendUint16(nil, unix.ETH_P_ARP))
	fd, err := unix.Socket(unix.AF_PACKET, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, int(protocol))
	if err != nil {
		return fmt.Errorf("packet socket: %w", err)
	}
	defer unix.Close(fd)
	b := binary.BigEndian.AppendUint16(nil, 1)          // Ethernet
	b = binary.BigEndian.AppendUint16(b, unix.ETH_P_IP) // asks for an IPv4 address
	b = append(b, 6, 4)                                 // bytes of both kinds of addresses
	b = binary.BigEndian.AppendUint16(b, 1)             // a request: some machines ignore answers that they did not ask for
	b = append(append(b, ifi.HardwareAddr...), ip...)   // who asks
	b = append(append(b, make([]byte, 6)...), ip...)    // for whom: itself
	to := unix.SockaddrLinklayer{Protocol: protocol, Ifindex: ifi.Index, Halen: 6}
	copy(to.Addr[:], everybody)
	return unix.Sendto(fd, b, 0, &to)
}

func advertise(ifi *net.Interface, ip net.IP) error {
	c, err := icmp.ListenPacket("ip6:ipv6-icmp", "::")
	if err != nil {
		return err
	}
	defer c.Close()
	p := c.IPv6PacketConn()
	if err := p.SetMulticastHopLimit(255); err != nil { // others are ignored
		return err
	}
	const override = 1 << 5 // forget what you knew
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
