package verify

import (
	"context"
	"slices"
	"time"

	"repld/internal/operate/admin"
)

// The ID of a mark begins with one of these.
const (
	verifyPrefix  = "verify/"
	comparePrefix = "compare/" // no node keeps its snapshot after the digest
)

// fullSpeed is a read rate that no disk reaches.
const fullSpeed = 1 << 40

// Compare returns the digests of some data nodes at a new mark, for which this node must be the
// active. Unlike [Verifier.Verify], it does not give way to clients or locate differences, and it
// records its result only if that has a [Discrepancy].
func (v *Verifier) Compare(
	ctx context.Context, nodes []string, emit func(admin.Event),
) ([]admin.NodeDigest, error) {
	began := time.Now()
	digests, err := v.collectDigests(ctx, v.o.Node, v.newMarkID(comparePrefix, fullSpeed), nodes, 0, emit)
	if err != nil || Discrepancy(digests) == "" {
		return digests, err
	}
	all := slices.Clone(digests)
	for _, node := range v.nodes() { // a majority is one of all data nodes
		if !slices.Contains(nodes, node) {
			all = append(all, admin.NodeDigest{Node: node, Error: "not compared"})
		}
	}
	out := compareDigests(all, v.o.Node)
	out.Wrong = wrongCopies(all, "")
	v.broadcastResult(ctx, summarize(out, v.o.Node, false, began))
	return digests, nil
}

// Discrepancy says how the digests at one mark show that some copy is wrong, or returns "". It
// ignores the nodes that have returned an error.
func Discrepancy(digests []admin.NodeDigest) string {
	result := compareDigests(digests, "")
	if others := mismatchedNodes(result); others != nil {
		return "the copies on " + result.Reference + " and " + others[0] + " differ"
	}
	if findings := inconsistencies(result); findings != nil {
		return "the data is inconsistent (" + findings[0] + ")"
	}
	return ""
}
