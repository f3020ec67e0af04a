package failover

import (
	"fmt"
	"slices"

	"repld/wal"
)

// This file implements online membership changes. The Roster, or else each node's configuration,
// lists the nodes; Members.Leaving, Left and Joining record the exceptions. The active writes every
// change. It changes one vote at a time, and only after the previous change has propagated
// (Unspread), so that any later promotion reaches a node that knows it. failover/DESIGN.md
// explains why that suffices.
//
//	Leave ─▶ out of the sync sets ─▶ vote removed ─▶ former voters informed
//	      ─▶ out of the token log ─▶ removed
//	Join  ─▶ admitted and seeded ─▶ in the sync set ─▶ vote added ─▶ former voters informed
//
// Advance derives each step from the record alone, so the next active can resume a change.

// Leaving describes the node that is being removed. The zero value means none.
type Leaving struct {
	Node  string `json:"node,omitempty"`
	Mute  bool   `json:"mute,omitempty"`  // its vote has been removed
	Asked string `json:"asked,omitempty"` // requester, for display only
}

// Joining describes the node that is being added and cannot vote yet. The zero value means none.
type Joining struct {
	Node   string `json:"node,omitempty"`
	Filled bool   `json:"filled,omitempty"` // it is seeded and may enter the sync set
	Asked  string `json:"asked,omitempty"`  // requester, for display only
}

// Propagation is the active's view of how far its membership settings have propagated.
type Propagation struct {
	// Knows reports whether node has persisted exactly these settings and follows the epoch. It is
	// not called for the active.
	Knows func(node string) bool
	Sets  []wal.SyncSet // the recorded sync set and, during a change, the next one
	Token []string      // voters of the token log; nil when the token is elsewhere
	// Voters declared lost; excluded from majorities, as in an election.
	Away []string

	// Filled reports whether node follows the active with a complete copy. A witness only has to be
	// reachable.
	Filled func(node string) bool
	// Apart reports whether node is excluded from sync sets, as a witness or by configuration.
	Apart func(node string) bool
}

// IsOut reports whether a node was removed.
func (m *Members) IsOut(node string) bool { return m != nil && slices.Contains(m.Left, node) }

// Leaves reports whether node is being removed.
func (m *Members) Leaves(node string) bool { return m != nil && node != "" && m.Leaving.Node == node }

// Parts reports whether a removal is in progress that the active can Advance. The active cannot
// advance its own removal.
func (m *Members) Parts() bool { return m.Leaving.Node != "" && m.Leaving.Node != m.Holder }

// Joins reports whether node is being added and cannot vote yet.
func (m *Members) Joins(node string) bool { return m != nil && node != "" && m.Joining.Node == node }

// MayCount reports whether node may be a member of a future sync set.
func (m *Members) MayCount(node string) bool {
	return !m.IsOut(node) && !m.Leaves(node) && (!m.Joins(node) || m.Joining.Filled) && (m == nil || !slices.Contains(m.Hearsay, node))
}

// Told returns the record to send to a candidate. It returns nil until the first membership change,
// because the candidate's own configuration suffices until then.
func (m *Members) Told() *Members {
	if m == nil || !m.Moved {
		return nil
	}
	return m
}

// Present returns the given nodes that have not been removed.
func (m *Members) Present(nodes []string) []string {
	if m == nil {
		return nodes
	}
	return without(nodes, m.Left)
}

// Voting returns the given nodes that have a vote.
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

// Leave returns a record in which the removal of node has started.
func (m *Members) Leave(node, asked string) *Members {
	if m.Leaves(node) || m.IsOut(node) {
		return m // repeated request
	}
	next := *m
	next.Change++
	next.Leaving, next.Moved = Leaving{Node: node, Asked: asked, Mute: m.Joins(node)}, true
	if m.Joins(node) {
		next.Joining = Joining{}
	}
	return &next
}

// Join returns a record in which a removed node has started to rejoin.
func (m *Members) Join(node, asked string) *Members {
	if !m.IsOut(node) {
		return m // repeated request
	}
	next := *m
	next.Change++
	next.Left = without(m.Left, []string{node})
	next.Joining = Joining{Node: node, Asked: asked}
	return &next
}

// Without returns the record with node marked as removed, at the same version. A node that learns
// of its own removal uses it locally, since its peers no longer listen to it.
func (m *Members) Without(node string) *Members {
	if m.IsOut(node) {
		return m
	}
	next := *m
	next.Leaving = Leaving{}
	next.Left = slices.Sorted(slices.Values(append(slices.Clone(m.Left), node)))
	return &next
}

// Unspread returns the reason why a later promotion might miss the active's last change, or "" if
// the change has propagated. The change must reach k members of every sync set in force and a
// majority of every voter set.
func (m *Members) Unspread(s Propagation) string {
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

// Advance returns the record for the next step of the membership change, or else what that step is
// waiting for. Both results are empty if no change is in progress.
//
// The active must write the record after a barrier: it rewrites the token, so that a candidate that
// read the token earlier cannot acquire it.
func (m *Members) Advance(s Propagation) (next *Members, waits string) {
	node := m.Leaving.Node
	if m.Joining.Node != "" && (node == "" || slices.Equal(m.Voters, []string{node})) {
		// A join waits for a pending removal, unless the leaving node is the last voter.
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
		step.Former = m.voterSetsWithout(s.Away)
		step.Voters = without(m.Voters, []string{node})
	case len(m.Former) > 0:
		step.Former = nil
	case slices.Contains(s.Token, node):
		return nil, "it is still a voter of the token log"
	default:
		step.setIntent(m.Intent.afterRemoval(node))
		return step.Without(node), ""
	}
	return &step, ""
}

// advanceJoining implements Advance for a joining node. The vote is added last, so that no majority
// depends on the node before it is ready.
func (m *Members) advanceJoining(s Propagation) (next *Members, waits string) {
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
	if len(voters) > 1 && 2*here <= len(voters)+1 { // the majority would depend on the new node
		return nil, "more of the existing voters must be reachable first"
	}
	step.Joining = Joining{}
	step.Former = m.voterSetsWithout(s.Away)
	step.Voters = slices.Sorted(slices.Values(append(slices.Clone(m.Voters), node)))
	return &step, ""
}

// voterSetsWithout returns the voter sets without the voters that were declared lost. A node that
// loses its vote is no longer reported as away, so a former voter set would wait for it forever.
func (m *Members) voterSetsWithout(away []string) [][]string {
	all := m.voterSets()
	for i, e := range all {
		all[i] = without(e, away)
	}
	return all
}
