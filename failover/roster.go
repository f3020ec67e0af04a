package failover

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
)

// Peer is a node of the cluster, as a configuration or the roster names it.
type Peer struct {
	Name      string   `json:"name"`
	Addr      string   `json:"addr"`                // host:port of its peer listener
	More      []string `json:"more,omitempty"`      // the same on further networks
	Client    string   `json:"client,omitempty"`    // host:port where its clients reach it; "": what it says itself
	Heartbeat string   `json:"heartbeat,omitempty"` // where it takes heartbeats, "" for Addr
	Witness   bool     `json:"witness,omitempty"`   // it votes and holds no data
}

// Addrs are Addr and More.
func (p Peer) Addrs() []string { return append([]string{p.Addr}, p.More...) }

// Roster lists nodes. That of Members is nil until a person adds a node or changes an address; from then on it stands for the peers of every configuration.
type Roster []Peer

// Find returns the node of a name.
func (r Roster) Find(name string) (Peer, bool) {
	return r.first(func(p Peer) bool { return p.Name == name })
}

// At returns the node that has an address.
func (r Roster) At(addr string) (Peer, bool) {
	return r.first(func(p Peer) bool { return slices.Contains(p.Addrs(), addr) })
}

func (r Roster) first(is func(Peer) bool) (Peer, bool) {
	if i := slices.IndexFunc(r, is); i >= 0 {
		return r[i], true
	}
	return Peer{}, false
}

// Without returns the others.
func (r Roster) Without(names ...string) Roster {
	return slices.DeleteFunc(slices.Clone(r), func(p Peer) bool { return slices.Contains(names, p.Name) })
}

// Names lists all.
func (r Roster) Names() []string {
	names := make([]string, len(r))
	for i, p := range r {
		names[i] = p.Name
	}
	return names
}

// Roles lists those with data, and those without.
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

// Enroll returns the record whose roster is all, the nodes as the active knows them now, with p in it. If p is new, or had left, it is on its way in.
func (m *Members) Enroll(all Roster, p Peer, asked string) (*Members, error) {
	next := *m
	if _, known := all.Find(p.Name); !known || m.IsOut(p.Name) {
		next.Left, next.Joining = without(m.Left, []string{p.Name}), Joining{Node: p.Name, Asked: asked}
	}
	next.Change, next.Moved = m.Change+1, true
	next.Roster = append(all.Without(p.Name), p)
	slices.SortFunc(next.Roster, func(a, b Peer) int { return cmp.Compare(a.Name, b.Name) })
	if doc, _ := json.Marshal(&next); len(doc) > membersSlot*3/4 { // texts and numbers always can be; the rest is for the steps to come
		return nil, fmt.Errorf("%w: the membership record is full with %d names: reuse the name of a removed node", ErrInvalid, len(all))
	}
	return &next, nil
}

// holders are the nodes that may hold data by the newest record among the answers: nodes, as the candidate knows them, may be older. One that joins has nothing of its own before it is filled.
func holders(nodes []string, candidate string, answers []Answer) []string {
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
