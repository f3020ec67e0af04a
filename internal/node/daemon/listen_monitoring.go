package daemon

import (
	"errors"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"syscall"

	"repld/internal/operate/config"
)

// maxLocalNodes is the number of monitoring ports that the nodes on one machine try.
const maxLocalNodes = 16

// listenForMonitoring opens admin.http. replctl init gives all nodes the same loopback address, so
// those of a trial cluster on one machine take the next free port.
func listenForMonitoring(c *config.Config, logger *slog.Logger) (net.Listener, error) {
	l, err := net.Listen("tcp", c.Admin.HTTP)
	if !mayMoveMonitoring(c) || !errors.Is(err, syscall.EADDRINUSE) {
		return l, err
	}
	wanted := netip.MustParseAddrPort(c.Admin.HTTP)
	for i := uint16(1); i < maxLocalNodes; i++ {
		next := netip.AddrPortFrom(wanted.Addr(), wanted.Port()+i)
		if l, err := net.Listen("tcp", next.String()); err == nil {
			logger.Warn("admin.http is in use, and other nodes share this machine",
				"address", c.Admin.HTTP, "instead", l.Addr().String())
			return l, nil
		}
	}
	return nil, err
}

// mayMoveMonitoring reports whether other nodes share the machine and its loopback ports.
func mayMoveMonitoring(c *config.Config) bool {
	others := slices.Clone(c.Join)
	for _, p := range c.OtherPeers() {
		others = append(others, p.Addr)
	}
	return isLoopbackAddr(c.Admin.HTTP) && slices.ContainsFunc(others, isLoopbackAddr)
}

func isLoopbackAddr(addr string) bool {
	parsed, err := netip.ParseAddrPort(addr)
	return err == nil && parsed.Addr().IsLoopback()
}
