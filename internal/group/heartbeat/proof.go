package heartbeat

import "sync"

// evidence is what this node knows about its connections with a peer after a dial has failed.
type evidence struct {
	refused bool // on every path; see [peerLinks.allRefused]
	inbound int  // open heartbeat connections that the peer has dialed
	session bool // see [Options.HasSession]
	proxied bool // see [Options.Proxied]
}

// provesDeath reports whether the peer's process has ended (R14). The kernel closes all sockets of
// such a process. While one is open, the refusal may come from a proxy or a firewall.
func (e evidence) provesDeath() bool {
	return e.refused && e.inbound == 0 && !e.session && !e.proxied
}

func (a *Agent) evidenceOf(peer string) evidence {
	return evidence{
		refused: a.linksTo(peer).allRefused(),
		inbound: a.inbound.count(peer),
		session: a.o.HasSession(peer),
		proxied: a.o.Proxied,
	}
}

// connCounts holds the number of open connections by peer.
type connCounts struct {
	mu   sync.Mutex
	open map[string]int
}

func (c *connCounts) add(peer string, n int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.open[peer] += n
}

func (c *connCounts) count(peer string) int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.open[peer]
}
