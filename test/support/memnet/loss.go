package memnet

import "syscall"

// The faults in this file lose data or connections, whereas [Network.Cut] only delays them.

// Drop silently discards what from writes to the other name, until [Network.Heal]. Dials between
// the two get no answer. Data that is already in flight still arrives, and so does a close.
func (n *Network) Drop(from, to string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.dropped[direction{from, to}] = true
	for l := range n.links {
		for _, c := range []*Conn{l.ofA, l.ofB} {
			if c.local.Name == from && c.remote.Name == to {
				c.out.change(func() { c.out.dropping = true })
			}
		}
	}
}

// Reject acts like a firewall that resets node's end of its connections with peer, and refuses
// its dials until [Network.Heal]. The peer notices only silence.
func (n *Network) Reject(node, peer string) {
	n.Drop(node, peer)
	n.Drop(peer, node)
	n.mu.Lock()
	defer n.mu.Unlock()
	n.rejected[direction{node, peer}] = true
	for l := range n.links {
		for _, c := range []*Conn{l.ofA, l.ofB} {
			if c.local.Name == node && c.remote.Name == peer {
				c.Hold(true) // hides the close that follows
				c.in.change(func() { c.in.readErr = syscall.ECONNRESET })
				delete(n.links, l)
			}
		}
	}
}

// Down closes every connection at the end that dialed it. Dials fail at once with [ErrNoRoute],
// until [Network.Heal].
func (n *Network) Down() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.down = true
	for l := range n.links {
		l.ofA.shut()
	}
	clear(n.links)
}

// Heal ends Drop, Reject and Down, and closes the connections that have lost data. Cuts remain.
func (n *Network) Heal() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.down = false
	clear(n.dropped)
	clear(n.rejected)
	for l := range n.links {
		for _, c := range []*Conn{l.ofA, l.ofB} {
			var lost bool
			// Nothing may follow a gap in the stream.
			c.out.change(func() { lost, c.out.dropping = c.out.lost, c.out.lost })
			if lost && c.shut() {
				delete(n.links, l)
			}
		}
	}
}
