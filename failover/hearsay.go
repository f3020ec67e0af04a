package failover

import "slices"

// Terms spread through every voter, or a witness that alone has the newest ones would refuse all candidates. But a witness must not be able to say who gets the data. So a node takes the terms from
// anybody, and notes beside them whose data role it has from no data node (Members.Hearsay). Such a node votes, and is given and believed no more than a witness.

// KnownData lists the nodes that are known to hold data. configured are those of this one's configuration.
func (m *Members) KnownData(configured Roster) []string {
	if m == nil {
		m = new(Members)
	}
	return without(m.data(configured), m.Hearsay)
}

// data are the nodes that hold data by these terms, whoever told them.
func (m *Members) data(configured Roster) []string {
	if m.Roster != nil {
		configured = m.Roster
	}
	data, _ := configured.Roles()
	return m.Present(data)
}

// Hear is Merge for the data node self, of what the node from tells. A data role that is new to self is hearsay, until a known data node with terms as new knows it for sure.
func (m *Members) Hear(o *Members, from, self string, configured Roster) *Members {
	next := m.Merge(o)
	if o == nil || next == m && len(m.Hearsay) == 0 {
		return m
	}
	known := append(m.KnownData(configured), self)
	if slices.Contains(known, from) && !next.Newer(o) {
		known = append(known, o.KnownData(configured)...)
	}
	return next.doubting(without(next.data(configured), known))
}

// Vouch returns the record once a person has said that a node holds data.
func (m *Members) Vouch(node string) *Members { return m.doubting(without(m.Hearsay, []string{node})) }

func (m *Members) doubting(nodes []string) *Members {
	if slices.Equal(nodes, m.Hearsay) {
		return m
	}
	next := *m
	next.Hearsay = nodes
	return &next
}
