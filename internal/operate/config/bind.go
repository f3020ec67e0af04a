package config

import (
	"net/netip"
	"strings"
)

// Values of client.protected_mode.
const (
	ProtectedStrict = "strict"
	ProtectedOn     = "on"
)

// RequiresLogin reports whether TCP clients must authenticate.
func (c *Client) RequiresLogin() bool {
	return c.Password != "" || c.PasswordFile != "" || c.ACLFile != ""
}

// ParseBind parses an entry of client.bind. optional means that the machine may lack the address.
func ParseBind(entry string) (ip netip.Addr, optional bool, err error) {
	entry, optional = strings.CutPrefix(entry, "-")
	ip, err = netip.ParseAddr(entry)
	return ip.Unmap(), optional, err
}

func (c *Config) checkBind(p *problems) {
	for _, entry := range c.Client.Bind {
		if _, _, err := ParseBind(entry); err != nil {
			c.reportError(p, "client.bind", "%q is not an IP address", entry)
		}
	}
	for _, l := range c.Client.tcpListeners() {
		if len(c.Client.Bind) > 0 && !strings.HasPrefix(l.addr, ":") {
			c.reportError(p, l.key, "%s has a host, which client.bind replaces: use :PORT", l.addr)
		}
	}
}
