package sim

import (
	"context"
	"slices"
	"time"

	"repld/internal/operate/admin"
)

// checkForecast asks a steady cluster what an event would do, and then causes it (R18, R30).
func (o *outage) checkForecast() {
	a := o.active()
	if a == nil || o.hasFault(Cut) { // forecasts are then cautious, not exact; see HalfBroken
		return
	}
	asked := a.running()
	if asked == nil {
		return
	}
	others := slices.DeleteFunc(o.up(), func(p *process) bool { return p == asked })
	switch kind := o.rng.IntN(6); {
	case kind < 2 || len(others) == 0:
		o.checkTakeOver(asked)
	case kind < 4:
		o.checkMayStop(asked)
	case kind == 4:
		target := others[o.rng.IntN(len(others))]
		o.checkPlan("promotion of "+target.h.name, func(ctx context.Context, plan bool) (admin.PromoteResult, error) {
			return target.node.Promote(ctx, admin.PromoteRequest{Plan: plan})
		})
	default:
		to := others[o.rng.IntN(len(others))].h.name
		o.checkPlan("switchover to "+to, func(ctx context.Context, plan bool) (admin.PromoteResult, error) {
			return admin.Switchover.Run(ctx, asked.node.Group().API(), admin.SwitchoverRequest{To: to, Plan: plan}, nil)
		})
	}
	o.count(func(s *Stats) { s.Forecasts++ })
}

// checkTakeOver compares the forecast of status with the failure of the active.
func (o *outage) checkTakeOver(active *process) {
	forecast := admin.ValueOrZero(active.node.Status(context.Background(), false).TakeOver)
	o.log.logf("forecast: %+v", forecast)
	o.inflict(active.h.name, Crash)
	successor := ""
	if o.writesResume() {
		successor = o.facts.latestActive()
	}
	if (successor == "" && len(forecast.Successors) > 0) || (successor != "" && !slices.Contains(forecast.Successors, successor)) {
		o.facts.fail("R18", "status forecast %+v, but the successor of %s is %q\n%s", forecast, active.h.name, successor, o.describe())
	}
}

// checkMayStop stops a node. Writes must go on if may-stop has allowed that.
func (o *outage) checkMayStop(active *process) {
	voters := o.c.voters()
	node := voters[o.rng.IntN(len(voters))]
	check, _ := active.node.Group().CheckStop(context.Background(), node)
	o.log.logf("may %s stop: %+v", node, check)
	o.inflict(node, Stop)
	if admin.NewStopCheck(node, []admin.GroupStopCheck{check}).MayStop && !o.writesResume() {
		o.facts.fail("R18", "may-stop allowed the stop of %s, but writes do not resume\n%s", node, o.describe())
	}
}

// checkPlan compares the dry run of a command with the command.
func (o *outage) checkPlan(command string, run func(ctx context.Context, plan bool) (admin.PromoteResult, error)) {
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Minute)
	defer cancel()
	plan, planErr := run(ctx, true)
	_, err := run(ctx, false)
	o.log.logf("%s: the plan is %+v, %v; the result is %v", command, plan, planErr, err)
	if allowed := planErr == nil && plan.Allowed; allowed != (err == nil) {
		o.facts.fail("R18", "the %s ended with %v, but its plan was %+v, %v\n%s", command, err, plan, planErr, o.describe())
	}
}
