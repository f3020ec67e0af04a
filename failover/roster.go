package failover

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
)

// Peer describes a node of the cluster in a configuration or roster.
type Peer struct {
	Name string   `json:"name"`
	Addr string   `json:"addr"`           // host:port of its peer listener
	More []string `json:"more,omitempty"` // peer addresses on additional networks
	// host:port for clients; "" to use the advertised one.
	Client    string `json:"client,omitempty"`
	Heartbeat string `json:"heartbeat,omitempty"` // heartbeat address; "" to use Addr
	Witness   bool   `json:"witness,omitempty"`   // it votes and holds no data
}

// Addrs returns Addr followed by More.
func (p Peer) Addrs() []string { return append([]string{p.Addr}, p.More...) }

// Roster is a list of nodes. Members.Roster is nil until an operator adds a node or changes an
// address. From then on it overrides the peers in every configuration.
type Roster []Peer

// Find returns the node with the given name.
func (r Roster) Find(name string) (Peer, bool) {
	return r.first(func(p Peer) bool { return p.Name == name })
}

// At returns the node with the given address.
func (r Roster) At(addr string) (Peer, bool) {
	return r.first(func(p Peer) bool { return slices.Contains(p.Addrs(), addr) })
}

func (r Roster) first(is func(Peer) bool) (Peer, bool) {
	if i := slices.IndexFunc(r, is); i >= 0 {
		return r[i], true
	}
	return Peer{}, false
}

// Without returns a copy of r without the named nodes.
func (r Roster) Without(names ...string) Roster {
	return slices.DeleteFunc(slices.Clone(r), func(p Peer) bool { return slices.Contains(names, p.Name) })
}

// Names returns the names of all nodes.
func (r Roster) Names() []string {
	names := make([]string, len(r))
	for i, p := range r {
		names[i] = p.Name
	}
	return names
}

// Roles returns the names of the data nodes and of the witnesses.
func (r Roster) Roles() (data, witnesses []string) {
	for _, p := range r {
		if p.Witness {
			witnesses = append(witnesses, p.Name)
		} else {
			data = append(data, p.Name)
		}
	}
	return data, witnesses
}

// Enroll returns a record whose roster is all, the nodes currently known to the active, with p
// added or updated. If p is new or was removed, it starts joining.
func (m *Members) Enroll(all Roster, p Peer, asked string) (*Members, error) {
	next := *m
	if _, known := all.Find(p.Name); !known || m.IsOut(p.Name) {
		next.Left, next.Joining = without(m.Left, []string{p.Name}), Joining{Node: p.Name, Asked: asked}
	}
	next.Change, next.Moved = m.Change+1, true
	next.Roster = append(all.Without(p.Name), p)
	slices.SortFunc(next.Roster, func(a, b Peer) int { return cmp.Compare(a.Name, b.Name) })
	if doc, _ := json.Marshal(next.withoutIntent()); len(doc) > membersSlotSize*3/4 {
		// Marshaling strings and numbers cannot fail. A quarter of the slot is reserved for later
		// steps.
		return nil, fmt.Errorf("%w: the membership record is full with %d names: reuse the name of a removed node", ErrInvalid, len(all))
	}
	return &next, nil
}

// possibleDataNodes returns the nodes that may hold data according to the newest membership record
// in the answers, because the candidate's own list may be outdated. A joining node has no unique
// data until it is seeded.
func possibleDataNodes(nodes []string, candidate string, answers []Answer) []string {
	var newest *Members
	for _, a := range answers {
		if a.Members.Newer(newest) {
			newest = a.Members
		}
	}
	if newest == nil {
		return nodes
	}
	data, _ := newest.Roster.Roles()
	nodes = slices.Concat(nodes, without(newest.Present(data), nodes))
	if j := newest.Joining; !j.Filled && j.Node != candidate {
		return without(nodes, []string{j.Node})
	}
	return nodes
}
