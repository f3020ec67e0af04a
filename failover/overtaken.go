package failover

import (
	"slices"

	"repld/wal"
)

// The answers to a survey are of different moments. While logs grow, a late answer knows of records that an early one does not show, and the promotion rule would
// take that for records that were lost (R11). What one node knows may be held against the log of another only if that one answered afterwards: so those who look as
// if they had lost something are asked once more, and are judged by what was known before.

// Overtaken lists the nodes whose answers fall short of what others know: how far their log was seen, or what is committed.
func Overtaken(answers []Answer) (nodes []string) {
	var committed, copied wal.LSN // copied: beside the active, which a take-over has to do without
	for _, a := range answers {
		committed = max(committed, a.Committed)
		if a.Voter && a.Role != RoleActive {
			copied = max(copied, a.Position.LSN)
		}
	}
	for _, a := range answers {
		if a.Reachable && a.Role != RoleWitness && (committed > max(copied, a.Position.LSN) || outseen(a, answers) != "") {
			nodes = append(nodes, a.Node)
		}
	}
	return nodes
}

// Renewed is answers with the later ones in their place, but for what they know of other logs: those may have grown again.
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
