package verify

import (
	"fmt"
	"slices"
	"strings"

	"repld/internal/operate/admin"
)

// wrongCopies returns the nodes whose copies are known to be wrong. The correct copy is that of
// trusted, if an operator has named one, and otherwise the one that most data nodes have. A copy
// that is marked as wrong does not count toward that majority. Nor does it count against its
// equals, because the rows that were wrong may have been overwritten since. If no copy is known to
// be correct, only the marked ones are wrong.
func wrongCopies(all []admin.NodeDigest, trusted string) (wrong []string) {
	compared := slices.DeleteFunc(slices.Clone(all), func(d admin.NodeDigest) bool { return d.Error != "" })
	for _, one := range compared {
		var others []string
		votes := 0
		for _, d := range compared {
			if d.Position != one.Position || !sameState(d, one) {
				others = append(others, d.Node)
			} else if !d.MarkedWrong {
				votes++
			}
		}
		if one.Node == trusted || len(others) == 0 || (trusted == "" && votes > len(all)/2) {
			return others
		}
		if one.MarkedWrong {
			wrong = append(wrong, one.Node)
		}
	}
	return wrong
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
	return fmt.Sprintf("the copy on %s is wrong; such a copy neither takes over nor is backed up", strings.Join(wrong, ", "))
}
