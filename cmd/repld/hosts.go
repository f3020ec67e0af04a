package main

import (
	"net"
	"os"

	"repld/internal/operate/config"
)

// hostNames are the names by which browsers reach this node: the host's own, and those that the configuration uses for it.
func hostNames(c *config.Config) []string {
	names := []string{c.Node}
	if name, err := os.Hostname(); err == nil {
		names = append(names, name)
	}
	self := c.Self()
	for _, a := range []string{c.Listen, c.Announce, c.Admin.HTTP, c.Client.TCP, c.Sentinel.Announce, self.Addr, self.Client} {
		if host, _, err := net.SplitHostPort(a); err == nil && host != "" {
			names = append(names, host)
		}
	}
	return names
}
