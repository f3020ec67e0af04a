package sentinel

import (
	"cmp"
	"fmt"
	"slices"
)

// message is a published Sentinel event.
type message struct{ channel, payload string }

// publisher turns a sequence of topologies into Sentinel events. It does no I/O and is owned by one
// goroutine.
type publisher struct {
	name   string
	master Instance // the last announced master, or the first one seen
	down   map[string]bool
	known  map[string]Instance // standbys and Sentinels by kind and node
	first  bool
}

func newPublisher(name string) *publisher {
	return &publisher{name: name, down: map[string]bool{}, known: map[string]Instance{}, first: true}
}

// seedMaster sets the initial master to the one reported to a client, if the publisher has not seen
// one yet. A client that was given an address is thus notified when it changes.
func (p *publisher) seedMaster(named *Instance) {
	if named != nil && !p.master.hasAddr() {
		p.master = *named
	}
}

// diffTopology compares a topology with the earlier ones and returns the resulting events.
func (p *publisher) diffTopology(now Topology) (out []message) {
	emit := func(channel, format string, args ...any) {
		out = append(out, message{channel, fmt.Sprintf(format, args...)})
	}
	if !now.HasQuorum {
		return nil // a partitioned node publishes nothing
	}
	if m, ok := now.master(); ok && m.Addr != p.master.Addr {
		if p.master.hasAddr() {
			oldHost, oldPort := p.master.hostPort()
			host, port := m.hostPort()
			emit("+switch-master", "%s %s %s %s %s", p.name, oldHost, oldPort, host, port)
		}
		p.master = m
	}
	if !p.master.hasAddr() {
		// Not writable yet; remembered so that a switch away from it is announced.
		p.master = now.Active
	}
	p.announceReachability("master", p.master.Node, p.formatInstance("master", p.master), !now.Writable, emit)
	seen := map[string]bool{}
	for kind, list := range map[string][]Instance{"slave": now.ReadReplicas, "sentinel": now.Peers} {
		for _, i := range list {
			key := kind + " " + i.Node
			seen[key] = true
			p.announceInstance(kind, key, i, emit)
			p.announceReachability(kind, i.Node, p.formatInstance(kind, i), i.Down, emit)
		}
	}
	for key := range p.known {
		if !seen[key] {
			delete(p.known, key)
		}
	}
	p.first = false
	// Map order is random; events that redirect clients go first.
	slices.SortStableFunc(out, func(a, b message) int {
		return cmp.Or(cmp.Compare(eventOrder(a), eventOrder(b)), cmp.Compare(a.channel, b.channel), cmp.Compare(a.payload, b.payload))
	})
	return out
}

func eventOrder(m message) int {
	if m.channel == "+switch-master" {
		return 0
	}
	return 1
}

// announceInstance emits events for a standby or Sentinel that is new, has a new address or has a
// new run ID.
func (p *publisher) announceInstance(kind, key string, i Instance, emit func(string, string, ...any)) {
	old, was := p.known[key]
	p.known[key] = i
	switch {
	case p.first:
	case !was && kind == "slave":
		emit("+slave", "%s", p.formatInstance(kind, i))
		emit("+slave-reconf-done", "%s", p.formatInstance(kind, i))
	case !was || old.Addr != i.Addr:
		emit("+"+kind, "%s", p.formatInstance(kind, i))
	case old.RunID != i.RunID && i.RunID != "":
		emit("+reboot", "%s", p.formatInstance(kind, i))
	}
}

// announceReachability emits events for an instance that went down or came back. This node is in
// contact with a majority, so a master that is down for it is also objectively down (odown).
func (p *publisher) announceReachability(kind, node, text string, down bool, emit func(string, string, ...any)) {
	key := kind + " " + node
	if node == "" || p.down[key] == down {
		return
	}
	p.down[key] = down
	sign := "-"
	if down {
		sign = "+"
	}
	emit(sign+"sdown", "%s", text)
	if kind == "master" {
		emit(sign+"odown", "%s", text)
	}
}

// formatInstance formats an instance as in Redis Sentinel events.
func (p *publisher) formatInstance(kind string, i Instance) string {
	host, port := i.hostPort()
	if kind == "master" {
		return fmt.Sprintf("master %s %s %s", p.name, host, port)
	}
	masterHost, masterPort := p.master.hostPort()
	return fmt.Sprintf("%s %s:%s %s %s @ %s %s %s", kind, host, port, host, port, p.name, masterHost, masterPort)
}
