package sim

import (
	"context"
	"slices"
	"time"

	"repld/internal/operate/admin"
	"repld/test/support/faultfs"
)

// HalfBroken is a fault that leaves a node of three running, followed by the loss of another node.
// Writes must resume if a forecast has promised that (R34).
type HalfBroken struct {
	// Fault is SlowSync, StallSync, FailSync, Noise, or Cut for the link to the next node.
	Fault Kind
	// Node and Lost are 0 for the active, 1 for a standby, and 2 for the witness or other standby.
	Node, Lost int
}

// noticeWithin is the time that the nodes get to notice a fault.
const noticeWithin = 13 * time.Second

func (o *outage) runHalfBroken(plan HalfBroken) {
	if !o.judgeProgress() {
		return
	}
	active := o.facts.latestActive()
	nodes := slices.DeleteFunc(o.c.voters(), func(n string) bool { return n == active })
	nodes = slices.Insert(nodes, 0, active)
	node, next := nodes[plan.Node], nodes[(plan.Node+1)%len(nodes)]
	o.log.logf("lasting fault: %s of %s", plan.Fault, node)
	fault := lastingFault{kind: plan.Fault}
	switch plan.Fault {
	case Cut:
		fault.repair = callAll([]func(){o.cut(node, next), o.cut(next, node)})
	case Noise:
		o.net.noise(node, true)
		fault.repair = func() { o.net.noise(node, false) }
	default:
		fault.repair = o.disturbSyncs(node, plan.Fault)
	}
	o.faults[node] = fault
	for began := time.Now(); time.Since(began) < noticeWithin; o.sleep(time.Second) {
		o.probeWrite()
	}
	o.checkPromise(nodes[plan.Lost])
}

// checkPromise stops a node if may-stop allows that, or crashes the active if status names a
// successor.
func (o *outage) checkPromise(node string) {
	up := o.up()
	asked := up[o.rng.IntN(len(up))].node
	status := asked.Status(context.Background(), false)
	check, _ := asked.Group().CheckStop(context.Background(), node)
	o.log.logf("forecast: %+v; may %s stop: %+v", status.TakeOver, node, check)
	switch {
	case status.Active == node && len(admin.ValueOrZero(status.TakeOver).Successors) > 0:
		o.inflict(node, Crash)
	case admin.NewStopCheck(node, []admin.GroupStopCheck{check}).MayStop:
		o.inflict(node, Stop)
	default:
		return
	}
	o.count(func(s *Stats) { s.Forecasts++ })
	if !o.writesResume() {
		o.facts.fail("R34", "writes do not resume without %s, as was promised\n%s", node, o.describe())
	}
}

// disturbSyncs injects a fault into a node's syncs. If the node exits, it stays down until the
// repair. The state and the epoch file are spared, because their locks would stop simulated time.
func (o *outage) disturbSyncs(node string, kind Kind) (repair func()) {
	repaired := make(chan struct{})
	fault := func(c *faultfs.Call) (int, error) {
		if kind == FailSync {
			return 0, errInjected
		}
		var done <-chan time.Time
		if kind == SlowSync {
			done = time.After(600 * time.Millisecond)
		}
		select {
		case <-done:
		case <-repaired:
		}
		return c.Do()
	}
	m := o.machine(node)
	fs := m.expectDiskFailure()
	var undo []func()
	for _, files := range []string{"wal/*.seg", "raft/*.journal*", "seen.new"} {
		rule := faultfs.Rule{Ops: []faultfs.Kind{faultfs.OpSync}, Path: files, Fault: fault}
		undo = append(undo, fs.Add(rule).Stop)
	}
	return callAll(append(undo, func() { close(repaired) }, m.powerOn))
}
