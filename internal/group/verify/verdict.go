package verify

import (
	"fmt"
	"slices"
	"strings"

	"repld/internal/operate/admin"
)

// wrongCopies returns the nodes whose copies are known to be wrong. The correct copy is that of
// trusted, if an operator has named one, and otherwise the one that most data nodes have. Without
// either, nothing says which copy is right, and none counts as wrong.
func wrongCopies(all []admin.NodeDigest, trusted string) []string {
	compared := slices.DeleteFunc(slices.Clone(all), func(d admin.NodeDigest) bool { return d.Error != "" })
	for _, right := range compared {
		var others []string
		for _, d := range compared {
			if d.Position != right.Position || !sameState(d, right) {
				others = append(others, d.Node)
			}
		}
		if right.Node == trusted || (trusted == "" && len(compared)-len(others) > len(all)/2) {
			return others
		}
	}
	return nil
}

// verdictOn returns what a verification says about the copy on node, if anything.
func verdictOn(found admin.Verification, node string) (wrong, known bool) {
	decided := len(found.Wrong) > 0 || found.OK
	return slices.Contains(found.Wrong, node), decided && slices.Contains(found.Nodes, node)
}

// describeVerdict says what follows from a difference between copies.
func describeVerdict(wrong []string) string {
	if len(wrong) == 0 {
		return "nothing says which copy is right, so each of them can still take over"
	}
	return fmt.Sprintf("the copy on %s is wrong, and neither takes over nor is backed up until it is repaired", strings.Join(wrong, ", "))
}
