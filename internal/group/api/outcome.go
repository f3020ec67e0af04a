package api

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"repld/failover"
	"repld/internal/base/sleep"
	"repld/internal/group/peers"
	"repld/internal/operate/admin"
	"repld/replicate"
)

const (
	outcomePollInterval = 200 * time.Millisecond
	// outcomePatience is how long askForOutcome waits while no node is being promoted, and
	// outcomeLimit how long it waits in all.
	outcomePatience = 5 * time.Second
	outcomeLimit    = time.Minute
)

// answerLost reports whether a forwarded request may have run although err is not its result.
func answerLost(err error) bool {
	return err != nil && !errors.As(err, new(*admin.Error)) && !errors.Is(err, replicate.ErrNotConnected) &&
		!errors.Is(err, peers.ErrNotConnected)
}

// askForOutcome finds out whether r.Node, or any node if that is empty, has become the active after
// r.Previous, although the request failed with cause. It reports a failure only if the target of a
// hand-over says that it is a standby. Otherwise the outcome is unknown.
func (h *Handlers) askForOutcome(ctx context.Context, r admin.PromoteResult, cause error) (admin.PromoteResult, error) {
	began, busy, declined := time.Now(), time.Now(), 0
	for ctx.Err() == nil && time.Since(busy) < outcomePatience && time.Since(began) < outcomeLimit {
		c := h.Cluster.Status(ctx, h.Status.NodeStatus(), false)
		if c.Epoch > r.Previous && c.Active != "" && (r.Node == "" || r.Node == c.Active) {
			r.Node, r.Allowed, r.Epoch, r.Sync = c.Active, true, c.Epoch, c.Sync
			r.Millis += float64(time.Since(began).Microseconds()) / 1000
			r.Notes = append(r.Notes, fmt.Sprintf("the answer was lost (%v), but %s confirms that it is the active", cause, c.Active))
			return r, nil
		}
		if slices.ContainsFunc(c.Nodes, func(n admin.NodeStatus) bool { return n.Role == admin.RoleCandidate }) {
			busy = time.Now()
		}
		if !slices.ContainsFunc(c.Nodes, func(n admin.NodeStatus) bool { return n.Node == r.Node && n.Role == admin.RoleStandby }) {
			declined = 0
		} else if declined++; declined > 1 && errors.As(cause, new(*failover.HandOverError)) {
			// The first answer may have overtaken the request.
			return r, fmt.Errorf("%w; %s has not taken over, and %s is now %s", cause, r.Node, h.Settings.Node, h.Self.Role())
		}
		sleep.AtMost(ctx, outcomePollInterval, nil)
	}
	return r, &admin.Error{Code: admin.CodeFailed, Message: fmt.Sprintf("%v; the outcome is unknown: see replctl status", cause)}
}
