package rebalance

import (
	"context"
	"fmt"
	"strings"
	"time"

	"repld/internal/operate/admin"
	"repld/internal/operate/groupmove"
)

// stepPatience lets a standby catch up after a move, or a failover finish.
const stepPatience = time.Minute

// Run executes the steps of a plan in order, and returns how many are complete. drain is as in
// groupmove.Request.
func Run(ctx context.Context, c *admin.Client, plan Plan, drain time.Duration, progress func(admin.Event)) (done int, err error) {
	for i, s := range plan.Steps {
		progress(admin.Event{Message: fmt.Sprintf("step %d of %d: %s", i+1, len(plan.Steps), s)})
		if s.Action == ActionMove {
			_, err = groupmove.Run(ctx, c, groupmove.Request{Group: s.Group, From: s.From, To: s.To, Drain: drain}, progress)
		} else {
			err = groupmove.Retry(ctx, stepPatience, progress, func() error { return runStep(ctx, c.ForGroup(s.Group), s) })
		}
		if err != nil { // not wrapped, because a refusal would mean that nothing has changed
			if !strings.Contains(err.Error(), "repeat the command") {
				err = fmt.Errorf("%w; repeat the command to continue", err)
			}
			return i, fmt.Errorf("could not %s: %v", s, err)
		}
	}
	return len(plan.Steps), nil
}

func runStep(ctx context.Context, group *admin.Client, s Step) (err error) {
	switch s.Action {
	case ActionUndrain:
		_, err = group.Failback(ctx, admin.FailbackRequest{Undrain: s.To})
	case ActionPrefer:
		_, err = group.Failback(ctx, admin.FailbackRequest{Prefer: s.To})
	default:
		_, err = group.Switchover(ctx, admin.SwitchoverRequest{To: s.To, Reason: "rebalance"}, nil)
	}
	return err
}
