package failover

import (
	"fmt"
	"slices"

	"repld/wal"
)

// Nodes leave the cluster while it works, and join it. The Roster names them, or else each configuration; what Members says besides is taken away from them (Leaving, Left, Joining). The active writes every
// change, one vote at a time, and each only once the one before is spread (Unspread): then any later promotion meets a node that knows it. docs/decisions/promotion.md says why that is enough.
//
//	Leave ─▶ in no sync set ─▶ no vote ─▶ former electorate knows ─▶ no voter of the token log ─▶ left
//	Join ─▶ let in, and filled ─▶ in the sync set ─▶ vote ─▶ former electorate knows
//
// The steps are found from the record alone (Advance). So whoever is active next goes on with them.

// Leaving is the node that is on its way out. The zero value is none.
type Leaving struct {
	Node  string `json:"node,omitempty"`
	Mute  bool   `json:"mute,omitempty"`  // its vote is off
	Asked string `json:"asked,omitempty"` // by whom, for people
}

// Joining is the node that is on its way in. It has no vote. The zero value is none.
type Joining struct {
	Node   string `json:"node,omitempty"`
	Filled bool   `json:"filled,omitempty"` // it has a copy, on which writes may count
	Asked  string `json:"asked,omitempty"`  // by whom, for people
}

// Spread is what the active knows of how far its terms have come.
type Spread struct {
	Knows func(node string) bool // has exactly these terms on disk, and obeys the epoch; not asked for the active itself
	Sets  []wal.SyncSet          // in force: the recorded one and, while it is being changed, the one to come
	Token []string               // voters of the token log; nil when the token is elsewhere
	Away  []string               // voters that an operator gave up; as in an election, no majority counts them

	Filled func(node string) bool // it follows the active and its copy counts; a witness: it is there
	Apart  func(node string) bool // it is meant for no sync set: a witness, or one that the configuration leaves out
}

// IsOut reports whether a node was removed.
func (m *Members) IsOut(node string) bool { return m != nil && slices.Contains(m.Left, node) }

// Leaves reports whether a node is on its way out.
func (m *Members) Leaves(node string) bool { return m != nil && node != "" && m.Leaving.Node == node }

// Parts reports whether the active is to go on with a node that leaves (Advance). It cannot while it is that node itself.
func (m *Members) Parts() bool { return m.Leaving.Node != "" && m.Leaving.Node != m.Holder }

// Joins reports whether a node is on its way in and has no vote yet.
func (m *Members) Joins(node string) bool { return m != nil && node != "" && m.Joining.Node == node }

// MayCount reports whether a node's copy may be counted on in a sync set to come.
func (m *Members) MayCount(node string) bool {
	return !m.IsOut(node) && !m.Leaves(node) && (!m.Joins(node) || m.Joining.Filled) && (m == nil || !slices.Contains(m.Hearsay, node))
}

// Told is the record as a node tells it to a candidate; nil until the first node leaves or joins: then the candidate's own configuration is as good.
func (m *Members) Told() *Members {
	if m == nil || !m.Moved {
		return nil
	}
	return m
}

// Present are those of the nodes that were not removed.
func (m *Members) Present(nodes []string) []string {
	if m == nil {
		return nodes
	}
	return without(nodes, m.Left)
}

// Voting are those of the nodes that have a vote.
func (m *Members) Voting(nodes []string) []string {
	nodes = m.Present(nodes)
	if m != nil && m.Leaving.Mute {
		nodes = without(nodes, []string{m.Leaving.Node})
	}
	if m != nil && m.Joining.Node != "" {
		nodes = without(nodes, []string{m.Joining.Node})
	}
	return nodes
}

// Leave returns the record with node on its way out.
func (m *Members) Leave(node, asked string) *Members {
	if m.Leaves(node) || m.IsOut(node) {
		return m // once more
	}
	next := *m
	next.Change++
	next.Leaving, next.Moved = Leaving{Node: node, Asked: asked, Mute: m.Joins(node)}, true
	if m.Joins(node) {
		next.Joining = Joining{}
	}
	return &next
}

// Join returns the record with a node that had left on its way back.
func (m *Members) Join(node, asked string) *Members {
	if !m.IsOut(node) {
		return m // once more
	}
	next := *m
	next.Change++
	next.Left = without(m.Left, []string{node})
	next.Joining = Joining{Node: node, Asked: asked}
	return &next
}

// Without returns the record of a node that was told that it has left: for itself, as nobody hears of it any more.
func (m *Members) Without(node string) *Members {
	if m.IsOut(node) {
		return m
	}
	next := *m
	next.Leaving = Leaving{}
	next.Left = slices.Sorted(slices.Values(append(slices.Clone(m.Left), node)))
	return &next
}

// Unspread says why what the active wrote last may still be unknown to a later promotion, "" if it is not: enough of every sync set in force and a majority of every electorate must know it.
func (m *Members) Unspread(s Spread) string {
	know := func(nodes []string) (n int, missing []string) {
		for _, v := range nodes {
			if v == m.Holder || s.Knows(v) {
				n++
			} else {
				missing = append(missing, v)
			}
		}
		return n, missing
	}
	for _, e := range append(slices.Clone(m.Former), m.Voters) {
		e = without(e, s.Away)
		if n, missing := know(e); n <= len(e)/2 {
			return fmt.Sprintf("the change must reach a majority of %v; missing: %v", e, missing)
		}
	}
	for _, v := range s.Sets {
		if n, missing := know(v.Members); n < v.K {
			return fmt.Sprintf("the change must reach %d of %v; missing: %v", v.K, v.Members, missing)
		}
	}
	return ""
}

// Advance returns the next step of the node that leaves or joins, to be written by the active after a barrier: the token is written once more, so that whoever read it before cannot take it. Until there is one it says what
// it waits for. Both are empty when there is none.
func (m *Members) Advance(s Spread) (next *Members, waits string) {
	node := m.Leaving.Node
	if m.Joining.Node != "" && (node == "" || slices.Equal(m.Voters, []string{node})) { // it waits for one that leaves, unless that is the last voter
		return m.advanceJoining(s)
	}
	if node == "" {
		return nil, ""
	}
	if node == m.Holder {
		return nil, "it is the active: switch over to another node"
	}
	if why := m.Unspread(s); why != "" {
		return nil, why
	}
	if slices.ContainsFunc(s.Sets, func(v wal.SyncSet) bool { return slices.Contains(v.Members, node) }) {
		return nil, "it is still a synchronous standby"
	}
	step := *m
	step.Change++
	switch {
	case !m.Leaving.Mute && slices.ContainsFunc(without(m.Voters, s.Token), func(v string) bool { return s.Token != nil && v != node && s.Knows(v) }):
		return nil, "not all other voters have joined the token log yet"
	case !m.Leaving.Mute:
		step.Leaving.Mute = true
		step.Former = m.electoratesWithout(s.Away)
		step.Voters = without(m.Voters, []string{node})
	case len(m.Former) > 0:
		step.Former = nil
	case slices.Contains(s.Token, node):
		return nil, "it is still a voter of the token log"
	default:
		return step.Without(node), ""
	}
	return &step, ""
}

// advanceJoining is Advance for a node that joins. Its vote comes last: until then nobody waits for it.
func (m *Members) advanceJoining(s Spread) (next *Members, waits string) {
	node := m.Joining.Node
	if why := m.Unspread(s); why != "" {
		return nil, why
	}
	if !s.Filled(node) {
		return nil, "it is unreachable or not fully seeded yet"
	}
	step := *m
	step.Change++
	if !m.Joining.Filled {
		step.Joining.Filled = true
		return &step, ""
	}
	if !s.Apart(node) && node != m.Holder && slices.ContainsFunc(s.Sets, func(v wal.SyncSet) bool { return !slices.Contains(v.Members, node) }) {
		return nil, "it is not a synchronous standby yet"
	}
	here, voters := 0, without(m.Voters, s.Away)
	for _, v := range voters {
		if v == m.Holder || s.Knows(v) {
			here++
		}
	}
	if len(voters) > 1 && 2*here <= len(voters)+1 { // the newcomer would be needed at once
		return nil, "more of the existing voters must be reachable first"
	}
	step.Joining = Joining{}
	step.Former = m.electoratesWithout(s.Away)
	step.Voters = slices.Sorted(slices.Values(append(slices.Clone(m.Voters), node)))
	return &step, ""
}

// electoratesWithout returns the electorates without the voters that were given up. A node that
// loses its vote is no longer reported as away, so a former electorate would wait for it forever.
func (m *Members) electoratesWithout(away []string) [][]string {
	all := m.electorates()
	for i, e := range all {
		all[i] = without(e, away)
	}
	return all
}
