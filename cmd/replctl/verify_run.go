package main

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"repld/internal/base/sleep"
	"repld/internal/kv"
	"repld/internal/operate/admin"
	"repld/internal/redis/backend"
)

// markerWait is how long a skipped standby has to receive the marker. It is also the least time
// that an older node, which cannot skip a lagged standby, waits for the digests.
const markerWait = 30 * time.Second

// verifyGroup verifies a running group. It compares the logs of skipped nodes itself, with
// operations that older releases have too, because an upgrade begins with a verification.
func (a *app) verifyGroup(
	ctx context.Context, c *admin.Client, req admin.VerifyRequest,
) (r verifyReport, err error) {
	began := time.Now()
	defer a.turn.await()
	var damaged []admin.NodeDigest
	r.VerifyResult, err = admin.Verify.Call(ctx, c, req, func(e admin.Event) {
		if e.Damaged != nil {
			damaged = append(damaged, *e.Damaged)
		}
		if a.turn.isCurrent() {
			a.showProgress(e)
		}
		if e.AwaitsLagged {
			a.turn.yield() // otherwise the delays of all groups would add up
		}
	})
	if admin.CodeOf(err) == admin.CodeUsage && strings.Contains(err.Error(), `"skip_lagged"`) {
		r.VerifyResult, err = a.verifyOnOlderNode(ctx, c, req)
	}
	repairs := req.RepairFrom != "" || req.RepairKeys // then the error may be that of the repair
	if err != nil && (damaged == nil || repairs) {
		return r, err
	}
	if err != nil {
		note := "the verification ended early: " + err.Error()
		r.VerifyResult = admin.VerifyResult{Nodes: damaged, Notes: []string{note}}
	}
	var after admin.ClusterStatus
	if len(r.Compared()) < len(r.Nodes) {
		took := time.Since(began)
		after, err = c.Status(ctx, false)
		// A damaged node stops, and no status changes a failure.
		if outcome, _ := r.judge(nil); err != nil && outcome != outcomeFailed {
			return r, fmt.Errorf("ask why some nodes were not compared: %w", err)
		}
		markSkipped(&r.VerifyResult, after.Nodes, took)
	}
	if req.SkipLagged {
		r.Logs = awaitMarker(ctx, c, r.VerifyResult)
	}
	r.Outcome, r.Summary = r.judge(after.Nodes)
	if others := a.otherGroups(ctx, c); len(others) > 0 {
		r.Summary += "; this covers only the group default: repeat with --group NAME for " + joinNames(others)
	}
	return r, nil
}

// verifyOnOlderNode replaces SkipLagged, which releases up to 0.8.0 refuse, by a time limit. That
// applies to all nodes, so it is set only if a standby would take longer.
func (a *app) verifyOnOlderNode(
	ctx context.Context, c *admin.Client, req admin.VerifyRequest,
) (admin.VerifyResult, error) {
	st, err := c.Status(ctx, false)
	if err != nil {
		return admin.VerifyResult{}, err
	}
	req.SkipLagged = false
	limit := digestLimit(st.Nodes, req.BytesPerSec)
	lagsLonger := func(n admin.NodeStatus) bool {
		return n.Role == admin.RoleStandby && n.ApplyDelay > limit
	}
	if slices.ContainsFunc(st.Nodes, lagsLonger) {
		req.WaitSeconds = cmp.Or(req.WaitSeconds, limit.Seconds())
		a.showProgress(admin.Event{Message: fmt.Sprintf("the node has an older release, so it waits %v "+
			"for the lagged standby; --rate and --wait change that", req.Wait())})
		a.showProgress(admin.Event{Message: "if that standby is skipped, the node's status and metrics " +
			"will say that not all copies could be compared"})
	}
	return admin.Verify.Call(ctx, c, req, a.showProgress)
}

// digestLimit allows for reading the largest state twice, as a node does by default. rate is in
// bytes per second, or 0 for the lowest rate to which a node yields.
func digestLimit(nodes []admin.NodeStatus, rate int64) time.Duration {
	var largest int64
	for _, n := range nodes {
		largest = max(largest, n.StateBytes)
	}
	return markerWait + time.Duration(2*largest/cmp.Or(rate, kv.YieldFloor))*time.Second
}

// awaitMarker returns for each skipped node whether its log has the marker of out.
func awaitMarker(ctx context.Context, c *admin.Client, out admin.VerifyResult) (logs []admin.ReceiptVerdict) {
	ctx, cancel := context.WithTimeout(ctx, markerWait)
	defer cancel()
	for _, n := range out.Nodes {
		if n.Skipped && len(out.Compared()) > 0 {
			logs = append(logs, admin.ReceiptVerdict{
				Node: n.Node, Verdict: string(backend.VerdictUnknown), Why: "no answer",
			})
		}
	}
	isUnknown := func(v admin.ReceiptVerdict) bool { return v.Verdict == string(backend.VerdictUnknown) }
	for ctx.Err() == nil && slices.ContainsFunc(logs, isUnknown) {
		// After an error, there are no answers, and the logs stay unknown.
		answers, _ := admin.CheckReceipt.Call(ctx, c, admin.ReceiptRequest{Receipt: out.Mark.String()}, nil)
		for _, answer := range answers.Nodes {
			for i := range logs {
				if logs[i].Node == answer.Node && isUnknown(logs[i]) {
					logs[i] = answer
				}
			}
		}
		if slices.ContainsFunc(logs, isUnknown) {
			sleep.AtMost(ctx, 500*time.Millisecond, nil)
		}
	}
	return logs
}
