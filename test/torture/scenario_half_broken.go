package torture

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"time"

	"repld/internal/operate/admin"
	"repld/test/support/cluster/harness"
	"repld/test/support/strace"
)

func halfBrokenScenario() scenario {
	return scenario{
		name: "half-broken", share: 1, faultIDs: []string{"D16", "D17"},
		skipReason: func(Options) string { return strace.SkipReason() },
		about:      "hang and slow down a standby's syncs, and kill another node once may-stop allows it",
		run:        runHalfBroken,
	}
}

// runHalfBroken checks R34: may-stop does not count on a standby whose disk hangs, and what it
// promises beside a slow one is true.
func runHalfBroken(_ context.Context, p *scenarioRun) error {
	patient := harness.Settings{"limits.stall": time.Minute}
	spec := fleetSpec{nodes: []string{"a", "b", "c"}, k: 1, automatic: true, settings: patient}
	if err := p.startCluster(spec); err != nil {
		return err
	}
	p.startMainLoad(true)
	stop := p.trackActive()
	defer stop()
	for p.nextRound() {
		if err := p.halfBrokenRound(); err != nil {
			return err
		}
	}
	stop()
	return p.finalCheck()
}

func (p *scenarioRun) halfBrokenRound() error {
	broken := p.randomOther(p.active)
	lost := p.randomOther(broken)
	if err := p.awaitMayStop(lost, true); err != nil {
		return err
	}
	err := p.withSlowSyncs(broken, time.Minute, func() error { return p.awaitMayStop(lost, false) })
	if err != nil {
		return err
	}
	err = p.withSlowSyncs(broken, 30*time.Millisecond, func() error {
		if err := errors.Join(p.awaitAcks(200), p.awaitMayStop(lost, true)); err != nil {
			return err
		}
		p.kill(lost)
		return errors.Join(p.awaitAcks(100), p.up(lost))
	})
	if err != nil {
		return err
	}
	return p.awaitStable()
}

// withSlowSyncs calls do while each sync of n is delayed.
func (p *scenarioRun) withSlowSyncs(n *node, by time.Duration, do func() error) error {
	s, err := strace.DelaySyncs(n.Process().PID(), filepath.Join(p.dir, "strace.log"), by)
	if err != nil {
		return err
	}
	defer s.Kill()
	p.row.Faults++
	return do()
}

func (p *scenarioRun) awaitMayStop(n *node, want bool) error {
	return p.until(20*time.Second, fmt.Sprintf("may-stop says %t", want), func() error {
		check, err := admin.MayStop.Call(p.ctx, n.Admin(), admin.StopQuery{})
		if err == nil && check.MayStop != want {
			return fmt.Errorf("%+v", check)
		}
		return err
	})
}
