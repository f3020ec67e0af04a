package failover

import "slices"

// A node accepts membership settings from any voter. Otherwise a witness that alone has the newest
// settings would reject all candidates. But a witness must not decide who receives data. A data
// role that no data node has reported is therefore unverified (Members.Hearsay): that node may
// vote, but is trusted no more than a witness until a data node confirms the role.

// KnownData returns the nodes with a verified data role. configured is the list of nodes in the
// local configuration.
func (m *Members) KnownData(configured Roster) []string {
	if m == nil {
		m = new(Members)
	}
	return without(m.dataNodes(configured), m.Hearsay)
}

// dataNodes returns the data nodes of this record, whether verified or not.
func (m *Members) dataNodes(configured Roster) []string {
	if m.Roster != nil {
		configured = m.Roster
	}
	data, _ := configured.Roles()
	return m.Present(data)
}

// MergeFrom merges the record o, received from the node from, on the data node self. It is like
// Merge, except that a new data role stays unverified until a verified data node with equally new
// settings confirms it.
func (m *Members) MergeFrom(o *Members, from, self string, configured Roster) *Members {
	next := m.Merge(o)
	if o == nil || next == m && len(m.Hearsay) == 0 {
		return m
	}
	known := append(m.KnownData(configured), self)
	if slices.Contains(known, from) && !next.Newer(o) {
		known = append(known, o.KnownData(configured)...)
	}
	return next.withUnverified(without(next.dataNodes(configured), known))
}

// Vouch returns the record with node's data role marked as verified, after an operator has
// confirmed it.
func (m *Members) Vouch(node string) *Members {
	return m.withUnverified(without(m.Hearsay, []string{node}))
}

func (m *Members) withUnverified(nodes []string) *Members {
	if slices.Equal(nodes, m.Hearsay) {
		return m
	}
	next := *m
	next.Hearsay = nodes
	return &next
}
