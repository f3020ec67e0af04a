package verify

import (
	"context"
	"fmt"
	"time"

	"repld/internal/kv"
	"repld/internal/operate/admin"
)

const (
	peerRanges   = "/peer/v1/ranges"   // POST: kv.RangeDigests of a state at a mark
	peerVerified = "/peer/v1/verified" // POST: the result of a verification

	// maxDifferences limits the differences listed per node. Further ones are only counted.
	maxDifferences = 50
	// maxBisectDepth limits the recursion from the whole state down to a row.
	maxBisectDepth = 12
)

// keepSnapshotsAlive makes all nodes retain the snapshot of a mark while the verification waits for
// the slowest one, and while it locates differences.
func (v *Verifier) keepSnapshotsAlive(ctx context.Context, id string) {
	t := time.NewTicker(snapshotTTL / 4)
	defer t.Stop()
	for {
		select {
		case <-t.C:
		case <-ctx.Done():
			return
		}
		v.o.Digests.extendSnapshotTTL(id)
		for _, peer := range v.o.Others() {
			var r kv.RangeDigests
			// The request itself renews the snapshot.
			_ = v.o.Peers.Call(ctx, peer, peerRanges, rangesRequest{ID: id, Whole: true}, &r)
		}
	}
}

// handleRanges handles a peer's request for range digests.
func (v *Verifier) handleRanges(ctx context.Context, r rangesRequest) (kv.RangeDigests, error) {
	v.o.Digests.extendSnapshotTTL(r.ID)
	return v.o.Digests.rangeDigests(ctx, r)
}

// fetchRangeDigests returns the range digests of a node.
func (v *Verifier) fetchRangeDigests(ctx context.Context, node string, r rangesRequest) (out kv.RangeDigests, err error) {
	if node == v.o.Node {
		return v.handleRanges(ctx, r)
	}
	ctx, cancel := v.whileDigesting(ctx, node, verifySlack, fmt.Errorf("%s returned no range digests within %s", node, verifySlack))
	defer cancel()
	if err := v.o.Peers.Call(ctx, node, peerRanges, r, &out); err != nil {
		return out, err
	}
	return out, out.Check(r.From, r.To)
}

// bisect locates the differences between states that were digested at the same position, and adds
// them to out.
func (v *Verifier) bisect(ctx context.Context, id string, keys int, out *admin.VerifyResult) {
	for _, d := range out.Nodes {
		if d.Error != "" || d.Node == out.Reference || d.Position != out.Mark || sameDigest(*out, d) {
			continue
		}
		n := bisection{v: v, id: id, ref: out.Reference, node: d.Node, keys: min(keys, admin.MaxVerifyKeys)}
		if err := n.compareRanges(ctx, rangesRequest{ID: id, Whole: true}, 0); err != nil {
			out.Notes = append(out.Notes, fmt.Sprintf("could not locate all differences on %s: %v", d.Node, err))
		}
		if n.more > 0 {
			out.Notes = append(out.Notes, fmt.Sprintf("%s differs in %d more ranges that are not listed", d.Node, n.more))
		}
		out.Differences = append(out.Differences, n.found...)
	}
}

func sameDigest(v admin.VerifyResult, d admin.NodeDigest) bool {
	for _, ref := range v.Nodes {
		if ref.Node == v.Reference {
			return sameState(ref, d)
		}
	}
	return false
}

// bisection compares one node with the reference node. It holds two sets of ranges per step, so its
// memory use does not depend on the size of the state.
type bisection struct {
	v         *Verifier
	id        string
	ref, node string
	keys      int // number of keys that may still be listed
	found     []admin.RangeDifference
	more      int
}

// compareRanges compares the ranges of a part of the state and recurses into each one that differs.
func (n *bisection) compareRanges(ctx context.Context, r rangesRequest, depth int) error {
	a, err := n.v.fetchRangeDigests(ctx, n.ref, r)
	if err != nil {
		return fmt.Errorf("%s: %w", n.ref, err)
	}
	b, err := n.v.fetchRangeDigests(ctx, n.node, r)
	if err != nil {
		return fmt.Errorf("%s: %w", n.node, err)
	}
	var all []kv.RangeDiff
	kv.CompareRanges(a, b, func(d kv.RangeDiff) { all = append(all, d) })
	if len(all) > 0 && all[0].Row {
		n.addRows(all)
		return nil
	}
	for _, d := range all {
		switch {
		case len(n.found) >= maxDifferences:
			n.more++
			continue
		case depth == maxBisectDepth || (!r.Whole && len(all) == 1 && len(a.List) == 1 && len(b.List) == 1):
			n.addDiff(d) // it cannot be divided any further: a few very long keys
			continue
		}
		if err := n.compareRanges(ctx, rangesRequest{ID: n.id, From: d.From, To: d.To}, depth+1); err != nil {
			n.addDiff(d) // report the enclosing range
			return err
		}
	}
	return nil
}

func (n *bisection) addDiff(d kv.RangeDiff) {
	n.found = append(n.found, n.describeDiff(d))
}

func (n *bisection) describeDiff(d kv.RangeDiff) admin.RangeDifference {
	to := "the end"
	if len(d.To) > 0 {
		to = kv.DescribeRow(d.To)
	}
	return admin.RangeDifference{Node: n.node, From: kv.DescribeRow(d.From), To: to, RefRows: d.A.Rows, Rows: d.B.Rows}
}

// addRows records differing rows, merging adjacent rows into one range.
func (n *bisection) addRows(all []kv.RangeDiff) {
	for i := 0; i < len(all); {
		d := all[i]
		var keys []admin.KeyDifference
		for first := i; i < len(all) && (i == first || string(all[i].From) == string(d.To)); i++ {
			x := all[i]
			if i > first {
				d.To = x.To
				d.A.Rows, d.B.Rows = d.A.Rows+x.A.Rows, d.B.Rows+x.B.Rows
			}
			if n.keys > 0 {
				n.keys--
				keys = append(keys, admin.KeyDifference{Row: kv.DescribeRow(x.From), Kind: diffKind(x)})
			}
		}
		if len(n.found) >= maxDifferences {
			n.more++
			continue
		}
		found := n.describeDiff(d)
		found.Keys = keys
		n.found = append(n.found, found)
	}
}

func diffKind(d kv.RangeDiff) string {
	switch {
	case d.B.Rows == 0:
		return admin.KeyMissing
	case d.A.Rows == 0:
		return admin.KeyExtra
	}
	return admin.KeyChanged
}
