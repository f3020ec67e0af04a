package config

import (
	"cmp"
	"net"
	"strings"
)

// checkSentinel validates the Sentinel settings. Sentinel clients support only host:port addresses,
// both for the Sentinel and for the node that it names. A witness only refers clients to other
// nodes.
func (c *Config) checkSentinel(p *problems) {
	s := &c.Sentinel
	checkServerTLS(c, p, "sentinel", s.TLSCert, s.TLSKey, s.TLSCA)
	if s.Listen == "" {
		for _, x := range []struct{ key, value string }{{"sentinel.name", s.Name}, {"sentinel.announce", s.Announce}, {"sentinel.password_file", s.PasswordFile}, {"sentinel.tls_cert", s.TLSCert}} {
			if x.value != "" {
				c.reportError(p, x.key, "has no effect without sentinel.listen")
			}
		}
		return
	}
	if strings.ContainsAny(s.Name, " \t\r\n") {
		c.reportError(p, "sentinel.name", "%q contains white space, at which clients would split the name", s.Name)
	}
	if isWildcardAddr(s.Listen) && s.Announce == "" {
		c.reportError(p, "sentinel.announce", "has to be set, because sentinel.listen %s names no host", s.Listen)
	}
	if c.Role != RoleWitness && c.ClientAddr() == "" && (c.Group == DefaultGroup || c.Client.TCP != "") {
		c.reportError(p, "sentinel.listen", "needs an address that clients can be sent to: set client.tcp, and client: host:port in this node's entry of peers if client.tcp names no host")
	}
}

// ClientAddr returns the host:port at which TCP clients reach this node, from its entry in peers or
// else from client.tcp. It returns "" if there is none.
func (c *Config) ClientAddr() string {
	switch announced := c.Client.Announce; {
	case announced == "":
		return c.unmappedClientAddr()
	case isWildcardAddr(announced):
		return withPortOf(c.unmappedClientAddr(), announced)
	default:
		return announced
	}
}

// unmappedClientAddr is like ClientAddr, but ignores client.announce.
func (c *Config) unmappedClientAddr() string {
	if own := c.Self().Client; own != "" && checkAddr(own) == nil {
		return own
	}
	if addr := withPortOf(c.clientHost, c.Client.TCP); addr != "" {
		return addr
	}
	if len(c.Join) > 0 && c.Client.TCP != "" && isWildcardAddr(c.Client.TCP) {
		// A node that uses join has no peers list in which to name its host.
		return withPortOf(c.Self().Addr, c.Client.TCP)
	}
	if c.Client.TCP == "" || isWildcardAddr(c.Client.TCP) {
		return ""
	}
	return c.Client.TCP
}

// SentinelAddr is where clients reach this node's Sentinel API, "" if there is none.
func (c *Config) SentinelAddr() string {
	if c.Sentinel.Announce != "" {
		return c.Sentinel.Announce
	}
	return c.Sentinel.Listen
}

// isWildcardAddr reports whether addr listens on all interfaces.
func isWildcardAddr(addr string) bool {
	host, _, err := net.SplitHostPort(addr)
	ip := net.ParseIP(host)
	return err == nil && (host == "" || ip != nil && ip.IsUnspecified())
}

// SentinelName returns the master name by which Sentinel clients refer to the group.
func (c *Config) SentinelName() string {
	if c.Group == DefaultGroup {
		return cmp.Or(c.Sentinel.Name, c.Cluster)
	}
	return cmp.Or(c.Sentinel.Name, c.Group)
}
