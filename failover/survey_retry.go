package failover

import (
	"slices"

	"repld/wal"
)

// Nodes answer a survey at different times. While logs are growing, a late answer can refer to
// records that an early answer does not show, which the promotion rule would mistake for lost
// records (R11). One node's knowledge may be compared with another node's log only if the latter
// answered afterwards. Nodes that appear to have lost records are therefore queried again, and
// compared with the knowledge from the first round.

// Overtaken returns the nodes to query again: those whose reported position is behind the position
// that a peer has observed for them, or behind the committed LSN.
func Overtaken(answers []Answer) (nodes []string) {
	var committed, copied wal.LSN // copied excludes the active, which a failover cannot use
	for _, a := range answers {
		committed = max(committed, a.Committed)
		if a.Voter && a.Role != RoleActive {
			copied = max(copied, a.Position.LSN)
		}
	}
	for _, a := range answers {
		if a.Reachable && a.Role != RoleWitness && (committed > max(copied, a.Position.LSN) || rollbackEvidence(a, answers) != "") {
			nodes = append(nodes, a.Node)
		}
	}
	return nodes
}

// Renewed returns answers updated with the later ones. It keeps the original Seen and Committed,
// because the other logs may have grown again.
func Renewed(answers, later []Answer) []Answer {
	all := slices.Clone(answers)
	for i, first := range all {
		for _, a := range later {
			if a.Node == first.Node && a.Reachable {
				a.Seen, a.Committed = first.Seen, first.Committed
				all[i] = a
			}
		}
	}
	return all
}
