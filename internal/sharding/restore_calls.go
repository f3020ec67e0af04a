package sharding

import (
	"cmp"
	"context"
	"slices"
	"time"

	"repld/internal/operate/admin"
)

// This file has what package sealing needs of the directory.

// PathRestore, followed by the name of a group, is the prefix of the calls of a restore.
const PathRestore = "/restore/"

// callerWindow is how long a node listens until every running node has polled it.
const callerWindow = pollTimeout + pollRetry

// Machine is what the directory knows about another process.
type Machine struct {
	Endpoint      // Node is empty for an address in join that has never answered
	Trusted  bool // it is a known data node
	Witness  bool // nothing suggests that it has data
	Left     bool // it has left all groups
}

// AwaitCallers waits until the running nodes have had the time to poll this one.
func (d *Directory) AwaitCallers(ctx context.Context) error {
	for {
		d.mu.Lock()
		since := d.mu.listening
		d.mu.Unlock()
		if !since.IsZero() && time.Since(since) >= callerWindow {
			return nil
		}
		select {
		case <-time.After(pendingInterval):
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

func (d *Directory) setListening() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.mu.listening = time.Now()
}

// Machines returns the other processes that may run a group: all data nodes, because it may have
// moved to any of them, those that poll this node, and members. A node may occur repeatedly.
func (d *Directory) Machines(group string, members []admin.GroupMember) (all []Machine) {
	trusted, _ := d.dataNodes()
	d.mu.Lock()
	defer d.mu.Unlock()
	add := func(m Machine) {
		if m.Node != d.o.Self.Node && !d.isRemovedLocked(m.Node) {
			m.Left = d.hasLeftLocked(m.Node)
			all = append(all, m)
		}
	}
	for _, e := range trusted {
		named := func(other Endpoint) bool { return other.Addr == e.Addr && other.Node != "" }
		if e.Node != "" || !slices.ContainsFunc(trusted, named) {
			add(Machine{Endpoint: e, Trusted: true})
		}
	}
	for _, m := range slices.Concat(append(d.lastMembersLocked(group), members)...) {
		add(Machine{Endpoint: Endpoint{m.Node, m.Addr}, Witness: m.Witness})
	}
	for name, c := range d.mu.callers {
		// One that waited for an invitation had no copy.
		if time.Since(c.at) < pollTimeout || !slices.Contains(c.waiting, group) {
			add(Machine{Endpoint: Endpoint{name, c.Addr}, Witness: c.Witness})
		}
	}
	return all
}

// LastMembers returns the members of a group as its last active has reported them to this node.
func (d *Directory) LastMembers(group string) []admin.GroupMember {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.mu.confirmed[group]
}

// lastMembersLocked returns what this node and the others know as the last members of a group, its
// own list first. The lists differ if a node has missed a move.
func (d *Directory) lastMembersLocked(group string) (lists [][]admin.GroupMember) {
	var sources []Endpoint
	for from := range d.mu.polled {
		sources = append(sources, from)
	}
	slices.SortFunc(sources, func(a, b Endpoint) int { return cmp.Compare(a.Node, b.Node) })
	lists = append(lists, d.mu.confirmed[group])
	for _, from := range sources {
		lists = append(lists, d.mu.polled[from].Members[group])
	}
	return slices.DeleteFunc(lists, func(list []admin.GroupMember) bool { return len(list) == 0 })
}

// Serves reports whether this node is the active of a group, and has its lease.
func (d *Directory) Serves(group string) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	r := d.mu.local[group]
	return r.Open && !r.Lapsed && r.State == admin.SlotsServing
}

// CheckCoordinator returns an error unless a node may seal a group here. This node must be one that
// would follow the restored history.
func (d *Directory) CheckCoordinator(group, node string) error {
	best, _ := d.lookup(group)
	switch {
	case !d.isDataNode(node):
		return refused("it does not know %s as a data node: add that to its peers", node)
	case d.hasLeft(node) && best.hasRecord():
		return refused("%s has left all groups: restore on a member", node)
	}
	return nil
}

// SetSealed tells whether a restore has sealed a group on this node. Meanwhile,
// [Directory.AwaitMembership] and [Directory.AwaitRemoval] return [ErrSealed].
func (d *Directory) SetSealed(group string, sealed bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.mu.sealed[group] != sealed {
		d.mu.sealed[group] = sealed
		d.rebuildLocked()
	}
}

func (d *Directory) isSealed(group string) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.mu.sealed[group]
}

// ReplacedBy returns the histories of a group that restores have replaced, once the given history
// is known to have served. For example, if a restore has replaced H1 with H2, ReplacedBy(group, H2)
// returns [H1] when a polled node reports that H2 is open. If another restore has replaced H2 too,
// it returns this node's own list, [H1, H2]. Without either evidence, known is false.
func (d *Directory) ReplacedBy(group, history string) (replaced []string, known bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.mu.replaced.has(group, history) {
		return d.mu.replaced[group], true
	}
	for from, result := range d.mu.polled {
		r := result.Groups[group]
		if r.History == history && r.Open && !d.hasLeftLocked(from.Node) {
			return result.Replaced[group], true
		}
	}
	return nil, false
}
