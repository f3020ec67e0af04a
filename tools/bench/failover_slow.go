package main

import (
	"context"
	"fmt"
	"time"

	"repld/test/support/strace"
)

// The modes in which a disk gets slow.
const (
	slowStandby = "slow-standby"
	hungStandby = "hung-standby"
	slowActive  = "slow-active"
)

// syncDelays has the time that each of those modes adds to a sync.
var syncDelays = map[string]time.Duration{
	slowStandby: 30 * time.Millisecond,
	hungStandby: time.Minute,
	slowActive:  time.Second,
}

const (
	hungShrinkAfter = 2 * time.Second
	rateWindow      = 5 * time.Second
)

// withSlowDisks returns the system for those modes. It is a separate deployment, because setting
// sync.shrink_after would change the times of the other modes.
func (s failoverSystem) withSlowDisks() failoverSystem {
	s.slowDisks, s.modes, s.rounds = true, []string{slowStandby, slowActive}, 3
	if s.witness {
		s.modes = []string{hungStandby}
		s.start = func(o failoverOptions, m *machines) (failoverTarget, error) {
			o.shrinkAfter = hungShrinkAfter
			return startRepldTarget(o, m)
		}
	}
	return s
}

// runSlowRound is the part of [failoverRun.runRound] for a mode of syncDelays.
func (f *failoverRun) runSlowRound(ctx context.Context, mode string, active int) (roundResult, error) {
	var r roundResult
	healthyRate := f.writeRate()
	slow := active
	if mode != slowActive {
		slow = (active + len(f.dataMachines()) - 1) % len(f.dataMachines())
	}
	f.writers.begin()
	time.Sleep(quietBefore)
	tracer, err := strace.DelaySyncs(f.servers[slow].PID(), f.path("strace.log"), syncDelays[mode])
	if err != nil {
		return r, err
	}
	defer tracer.Kill()
	switch mode {
	case slowStandby:
		time.Sleep(20 * time.Second)
		r, err = f.runRound(ctx, "standby")
		r.ratio = fmt.Sprintf("a pause of %.1f syncs", r.gap.Seconds()/syncDelays[mode].Seconds())
		return r, err
	case hungStandby:
		time.Sleep(hungShrinkAfter / 2)
		if err := f.waitResumed(ctx, slow); err != nil {
			return r, err
		}
		r.gap, _, r.errors, _ = f.writers.stats()
		r.ratio = fmt.Sprintf("%.2f times shrink_after", r.gap.Seconds()/hungShrinkAfter.Seconds())
	case slowActive:
		time.Sleep(time.Minute)
		rate := f.writeRate()
		r.gap, _, r.errors, _ = f.writers.stats()
		tracer.Kill()
		control, err := f.tracedWriteRate(slow)
		if err != nil {
			return r, err
		}
		r.ratio = fmt.Sprintf("%.2f of the healthy write rate, and %.2f of that under strace",
			rate/healthyRate, rate/control)
	}
	tracer.Kill()
	if active, err = f.waitActive(ctx); err != nil {
		return r, err
	}
	r.lost, err = f.writers.check(ctx, active)
	return r, err
}

// writeRate measures the acknowledged writes per second.
func (f *failoverRun) writeRate() float64 {
	_, before, _, _ := f.writers.stats()
	time.Sleep(rateWindow)
	_, after, _, _ := f.writers.stats()
	return float64(after-before) / rateWindow.Seconds()
}

// tracedWriteRate is writeRate while a node is traced, but not delayed. strace stops a process at
// each system call, which takes processor time from all nodes.
func (f *failoverRun) tracedWriteRate(node int) (float64, error) {
	time.Sleep(rateWindow) // it catches up
	tracer, err := strace.DelaySyncs(f.servers[node].PID(), f.path("strace.log"), time.Microsecond)
	if err != nil {
		return 0, err
	}
	defer tracer.Kill()
	return f.writeRate(), nil
}
