package rebalance

import (
	"context"
	"fmt"
	"time"

	"repld/internal/operate/admin"
	"repld/internal/operate/groupmove"
)

// stepPatience lets a standby catch up after a move, or a failover finish.
const stepPatience = time.Minute

// Outcome is what [Run] has done.
type Outcome struct {
	Done int      `json:"done"`           // steps that are complete
	Kept []string `json:"kept,omitempty"` // why the source of a move still has its copy
}

// Run executes the steps of a plan in order. drain is as in [groupmove.Request].
func Run(ctx context.Context, c *admin.Client, plan Plan, drain time.Duration, progress func(admin.Event)) (out Outcome, err error) {
	for i, s := range plan.Steps {
		progress(admin.Event{Message: fmt.Sprintf("step %d of %d: %s", i+1, len(plan.Steps), s)})
		if s.Action == ActionMove {
			var moved groupmove.Result
			moved, err = groupmove.Run(ctx, c, s.moveRequest(drain), progress)
			if err == nil && s.KeepData {
				moved.Kept = "an earlier command began the move, possibly with --keep-data"
			}
			if moved.Kept != "" {
				out.Kept = append(out.Kept, fmt.Sprintf("the copy of %[1]s on %[2]s was kept: %[4]s; to delete it later, "+
					"run replctl group move %[1]s --from %[2]s --to %[3]s", s.Group, s.From, s.To, moved.Kept))
			}
		} else {
			err = groupmove.Retry(ctx, stepPatience, progress, func() error { return runStep(ctx, c.ForGroup(s.Group), s) })
		}
		if err != nil { // not wrapped, because a refusal would mean that nothing has changed
			if admin.ReasonOf(err) != admin.ReasonRepeat {
				err = fmt.Errorf("%w; repeat the command to continue", err)
			}
			return out, fmt.Errorf("could not %s: %v", s, err)
		}
		out.Done++
	}
	return out, nil
}

func (s Step) moveRequest(drain time.Duration) groupmove.Request {
	return groupmove.Request{Group: s.Group, From: s.From, To: s.To, KeepData: s.KeepData, Drain: drain}
}

func runStep(ctx context.Context, group *admin.Client, s Step) (err error) {
	switch s.Action {
	case ActionUndrain:
		_, err = admin.ChangeFailback.Call(ctx, group, admin.FailbackRequest{Undrain: s.To}, nil)
	case ActionPrefer:
		_, err = admin.ChangeFailback.Call(ctx, group, admin.FailbackRequest{Prefer: s.To}, nil)
	default:
		_, err = admin.Switchover.Call(ctx, group, admin.SwitchoverRequest{To: s.To, Reason: "rebalance"}, nil)
	}
	return err
}
