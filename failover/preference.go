package failover

import "maps"

// Preference names the node that the active role fails back to, in the place of a configured one.
type Preference struct {
	Node string `json:"node"`
	// Configured is the setting that Node overrides. A later change of the setting prevails.
	Configured string `json:"configured,omitempty"`
}

// Preferred returns the node that should be the active, on a node whose setting is configured.
func (m *Members) Preferred(configured string) string {
	if m != nil && m.Intent.Preferred.Node != "" && m.Intent.Preferred.Configured == configured {
		return m.Intent.Preferred.Node
	}
	return configured
}

// IsDrained reports whether an operator has drained the sender of b, and it has not restarted
// since.
func (m *Members) IsDrained(b Beat) bool {
	return m != nil && b.Run != "" && m.Intent.Drained[b.Node] == b.Run
}

// failsBackTo reports whether the active should hand its role to the healthy sender of b.
func (m *Members) failsBackTo(b Beat, configured string) bool {
	if b.Prefers != "" && b.Prefers != b.Node {
		return false // its setting differs, so it would hand the role back
	}
	if b.Node != m.Preferred(configured) || m == nil {
		return b.Node == m.Preferred(configured)
	}
	// A node that does not know the preference yet would hand the role back.
	agrees := b.Members.Preferred(configured) == b.Node
	_, replacing := m.Replacing()
	return agrees && m.Settled() && !replacing && !m.IsDrained(b)
}

// WithDrain returns the intent with node drained during its process run. An empty run ends a drain.
func (i Intent) WithDrain(node, run string) Intent {
	drained := map[string]string{}
	maps.Copy(drained, i.Drained)
	if drained[node] = run; run == "" {
		delete(drained, node)
	}
	if i.Drained = drained; len(drained) == 0 {
		i.Drained = nil
	}
	return i
}

// withoutPreferenceFor returns the intent once node has left. Its replacement inherits its
// preference.
func (i Intent) withoutPreferenceFor(node string) Intent {
	switch {
	case node != i.Preferred.Node:
	case node == i.Replacement.Old:
		i.Preferred.Node = i.Replacement.New
	default:
		i.Preferred = Preference{}
	}
	return i.WithDrain(node, "")
}
