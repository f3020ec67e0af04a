package daemon

import (
	"net"
	"os"

	"repld/internal/operate/config"
)

// hostNames returns the names under which browsers may reach this node: the host name and those in
// the configuration.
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
