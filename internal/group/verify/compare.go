package verify

import (
	"context"
	"strings"
	"time"

	"repld/internal/kv"
	"repld/internal/operate/admin"
)

// The ID of a mark begins with one of these.
const (
	verifyPrefix  = "verify/"
	comparePrefix = "compare/" // no node keeps its snapshot after the digest
)

func isComparison(id string) bool { return strings.HasPrefix(id, comparePrefix) }

// fullSpeed is a read rate that no disk reaches.
const fullSpeed = 1 << 40

// Compare returns the digests of some data nodes at a new mark, for which this node must be the
// active. Unlike [Verifier.Verify], it does not give way to clients, locate differences or mark a
// copy as wrong. It records its result only to raise the alarm for a [Discrepancy].
func (v *Verifier) Compare(
	ctx context.Context, nodes []string, emit func(admin.Event),
) ([]admin.NodeDigest, error) {
	began, id := time.Now(), v.newMarkID(comparePrefix, fullSpeed)
	digests, err := v.collectDigests(ctx, v.o.Node, id, nodes, admin.VerifyRequest{}, emit)
	if Discrepancy(digests) != "" {
		v.broadcastResult(ctx, summarize(compareDigests(digests, v.o.Node), v.o.Node, false, began))
	}
	return digests, err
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

// DamagedNodes lists the nodes that have found damage while they read their states. It goes by the
// text of the error, because that is all that every release sends and passes on.
func DamagedNodes(digests []admin.NodeDigest) (nodes []string) {
	for _, d := range digests {
		if isDamaged(d) {
			nodes = append(nodes, d.Node)
		}
	}
	return nodes
}

func isDamaged(d admin.NodeDigest) bool { return strings.Contains(d.Error, kv.ErrCorrupt.Error()) }
