package certfiles

import (
	"crypto/x509"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
)

// Hosts returns the addresses and names in c.
func Hosts(c *x509.Certificate) (hosts []string) {
	for _, ip := range c.IPAddresses {
		hosts = append(hosts, ip.String())
	}
	return append(hosts, c.DNSNames...)
}

// NamesHost reports whether c has an address or a host name besides the name of its node.
func NamesHost(c *x509.Certificate) bool { return len(c.IPAddresses) > 0 || len(c.DNSNames) > 1 }

// ExpectsHost reports whether clients probably verify [Options.Announced]. They are usually
// configured with a name instead if the certificate has only one, or if an IP address is announced
// and the certificate has none that they could use.
func (l *Loader) ExpectsHost() bool {
	chain := l.loaded.Load().Chain
	if len(chain) == 0 {
		return false
	}
	announced, err := netip.ParseAddr(l.o.Announced)
	if err != nil {
		return NamesHost(chain[0])
	}
	return slices.ContainsFunc(chain[0].IPAddresses, func(ip net.IP) bool {
		return !ip.IsLoopback() || announced.IsLoopback()
	})
}

// HostProblem describes a certificate that does not cover [Options.Announced], or returns "".
// [Loader.Problems] includes it only with [Loader.ExpectsHost].
func (l *Loader) HostProblem() string {
	chain := l.loaded.Load().Chain
	host, _, _ := strings.Cut(l.o.Announced, "%") // a certificate has no IPv6 zone
	if host == "" || len(chain) == 0 || chain[0].VerifyHostname(host) == nil {
		return ""
	}
	node := chain[0].Subject.CommonName
	hosts := slices.DeleteFunc(Hosts(chain[0]), func(name string) bool { return name == node })
	return fmt.Sprintf("the certificate %s does not cover the announced address %s, so clients "+
		"that verify the host refuse this node: replace it after "+
		"replctl certs renew %s --dir CA --host %s",
		l.o.Cert, host, node, strings.Join(append(hosts, host), ","))
}
