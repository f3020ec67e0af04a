package slots

import "strconv"

// Master returns the node to which clients should send the shard's commands. That is the active,
// unless it is offline and a standby is online: the standby holds commands until the failover is
// complete. ok is false if no node is known.
func (s *Shard) Master() (master Node, ok bool) {
	for _, n := range s.Nodes {
		if !ok || n.Online && !master.Online || n.Online == master.Online && n.Name == s.Active {
			master, ok = n, true
		}
	}
	return master, ok
}

// Endpoint returns the address as Redis Cluster writes it, without brackets around an IPv6 host.
func (n Node) Endpoint() string { return n.Host + ":" + strconv.Itoa(n.Port) }
