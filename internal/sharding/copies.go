package sharding

import (
	"cmp"
	"maps"
	"net/url"
	"slices"
	"strings"
	"time"

	"repld/internal/operate/admin"
)

// copyState says whether a node's copy of a group has data. Any value but the first three counts as
// copyUnknown.
type copyState string

const (
	copyEmpty     copyState = "empty"
	copyData      copyState = "data"
	copyUnapplied copyState = "unapplied" // its state is empty, but its log has more
	copyUnknown   copyState = "unknown"   // it is not open, cannot be read, or its node is silent
)

// groupCopy is what is known about one node's copy of a group.
type groupCopy struct {
	state   copyState
	history string // "" if it has none, or its node has not named it
}

func (r report) groupCopy() groupCopy {
	switch {
	case r.hasRecord():
		return groupCopy{copyData, r.History}
	case r.Unapplied:
		return groupCopy{copyUnapplied, r.History}
	case r.State == admin.SlotsUnclaimed:
		return groupCopy{copyEmpty, r.History}
	}
	return groupCopy{copyUnknown, r.History}
}

// SetStoredCopy tells whether this node's disk has a log or a state of a group, and its history if
// that is known. Other nodes then know of that copy while it is not open.
func (d *Directory) SetStoredCopy(group string, exists bool, history string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if delete(d.mu.stored, group); exists {
		d.mu.stored[group] = history
	}
}

func (d *Directory) ownCopyLocked(group string) (_ groupCopy, known bool) {
	if r, ok := d.mu.local[group]; ok {
		return r.groupCopy(), true
	} else if history, ok := d.mu.stored[group]; ok {
		return groupCopy{copyUnknown, history}, true
	}
	return groupCopy{state: copyEmpty}, d.mu.waiting[group]
}

// Parameters of a poll, each followed by the name of a group. They reach a node that does not poll
// the caller, because it has lost its volume and does not know where the group has moved.
const (
	paramCopy    = "copy."    // STATE:HISTORY of the caller's copy
	paramHolders = "holders." // the last data members that the caller knows
)

func (d *Directory) encodeCopiesLocked(query url.Values) {
	for _, a := range d.o.Groups {
		if c, known := d.ownCopyLocked(a.Group); known {
			query.Set(paramCopy+a.Group, string(c.state)+":"+c.history)
		}
		query[paramHolders+a.Group] = dataMembers(d.mu.confirmed[a.Group])
	}
}

// decodeCopies returns the copies and holders of a [caller].
func (d *Directory) decodeCopies(query url.Values) (copies map[string]groupCopy, holders map[string][]string) {
	copies, holders = map[string]groupCopy{}, map[string][]string{}
	for _, a := range d.o.Groups {
		if state, history, ok := strings.Cut(query.Get(paramCopy+a.Group), ":"); ok {
			copies[a.Group] = groupCopy{copyState(state), history}
		} else if slices.Contains(query["serving"], a.Group) { // release 0.3.0
			copies[a.Group] = groupCopy{state: copyData}
		}
		holders[a.Group] = query[paramHolders+a.Group]
	}
	return copies, holders
}

// copiesLocked returns, by node, all that this node has heard about the copies of a group. A copy
// of a replaced history counts as empty.
func (d *Directory) copiesLocked(group string) map[string]groupCopy {
	all := map[string]groupCopy{}
	for node, from := range d.mu.callers {
		switch c, ok := from.copies[group]; {
		case !ok, d.isRemovedLocked(node):
		case time.Since(from.at) < pollTimeout:
			all[node] = c
		case c.state != copyEmpty:
			all[node] = groupCopy{copyUnknown, c.history}
		}
	}
	for _, r := range d.reportsLocked(group) { // these are more recent
		all[r.from.Node] = r.groupCopy()
	}
	if c, known := d.ownCopyLocked(group); known {
		all[d.o.Self.Node] = c
	}
	for node, c := range all {
		if d.mu.replaced.has(group, c.history) {
			all[node] = groupCopy{state: copyEmpty}
		}
	}
	return all
}

// holdersLocked returns the nodes on which a group may have been last: the data members that any
// node remembers, or else the configured ones, and all data nodes that do not answer. Each list may
// be from before a move to one of those.
func (d *Directory) holdersLocked(group string) (nodes []string) {
	nodes = dataMembers(slices.Concat(d.lastMembersLocked(group)...))
	remembered := len(nodes) > 0
	for node, from := range d.mu.callers { // not trusted, so they can only add to the others
		if !d.isRemovedLocked(node) {
			nodes = append(nodes, from.holders[group]...)
		}
	}
	for e, result := range d.mu.polled {
		if result.err != nil {
			nodes = append(nodes, cmp.Or(e.Node, e.Addr+" (in join; if it is gone, delete it there and restart)"))
		}
	}
	if remembered {
		return nodes
	}
	for _, name := range d.o.Groups[slices.IndexFunc(d.o.Groups, func(a Assignment) bool { return a.Group == group })].First {
		if !strings.HasSuffix(name, ":witness") {
			nodes = append(nodes, name)
		}
	}
	return nodes
}

// lastMembersLocked returns what this node and the others know as the last members of a group, its
// own list first. The lists differ if a node has missed a move.
func (d *Directory) lastMembersLocked(group string) (lists [][]admin.GroupMember) {
	lists = append(lists, d.mu.confirmed[group])
	for _, from := range slices.SortedFunc(maps.Keys(d.mu.polled), func(a, b Endpoint) int { return cmp.Compare(a.Node, b.Node) }) {
		lists = append(lists, d.mu.polled[from].Members[group])
	}
	return slices.DeleteFunc(lists, func(members []admin.GroupMember) bool { return len(members) == 0 })
}

func dataMembers(members []admin.GroupMember) (nodes []string) {
	for _, m := range members {
		if !m.Witness {
			nodes = append(nodes, m.Node)
		}
	}
	return nodes
}
