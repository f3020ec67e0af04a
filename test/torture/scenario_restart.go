package torture

import (
	"context"
	"fmt"
	"time"
)

func restartScenario() scenario {
	return scenario{
		name: "restart-loop", share: 2, kills: true, faultIDs: []string{"P2", "P6"},
		about: "put a standby and then the active in a crash loop; the epoch must not change and disk usage must stay bounded",
		run:   runRestart,
	}
}

// Bounds of a crash loop.
const (
	crashes       = 6
	maxLoopGrowth = 24 << 20 // bytes that the data directory may grow beyond the written data
)

// runRestart covers P6 (a crash loop under a supervisor) and P2.
func runRestart(_ context.Context, p *scenarioRun) error {
	if err := p.startCluster(fleetSpec{nodes: []string{"a", "b", "c"}, k: 1}); err != nil {
		return err
	}
	p.startMainLoad(true)
	for p.nextRound() {
		if err := p.awaitAcks(50); err != nil {
			return err
		}
		if err := p.crashLoopStandby(p.randomOther(p.active)); err != nil {
			return err
		}
		if err := p.awaitCaughtUp(); err != nil {
			return err
		}
		if err := p.crashLoopActive(); err != nil {
			return err
		}
	}
	return p.finalCheck()
}

// crashLoopStandby crashes a standby repeatedly. The epoch must not change, and writes must
// continue.
func (p *scenarioRun) crashLoopStandby(n *node) error {
	before, err := p.epoch(p.active)
	if err != nil {
		return err
	}
	size, acked := dirSize(n.Dir), p.load.acked.Load()
	for range crashes {
		p.kill(n)
		if err := p.up(n); err != nil {
			return err
		}
		p.pause(p.randomDuration(250 * time.Millisecond))
	}
	if err := p.awaitAcks(20); err != nil {
		return fmt.Errorf("while %s crashes in a loop: %w", n.Name, err)
	}
	after, err := p.epoch(p.active)
	if err != nil {
		return err
	}
	if after != before {
		return fmt.Errorf("the epoch went from %d to %d while %s crashed %d times (P6)", before, after, n.Name, crashes)
	}
	return checkGrowth(n, size, p.load.acked.Load()-acked)
}

// crashLoopActive crashes the active repeatedly. The restarts alone must not change the epoch.
func (p *scenarioRun) crashLoopActive() error {
	n := p.active
	before, err := p.epoch(n)
	if err != nil {
		return err
	}
	size := dirSize(n.Dir)
	for range crashes {
		p.kill(n)
		if err := p.up(n); err != nil {
			return err
		}
		p.pause(p.randomDuration(250 * time.Millisecond))
	}
	var after uint64
	err = p.until(60*time.Second, n.Name+" answers", func() error {
		if !n.Alive() {
			return p.exitError(n)
		}
		e, err := p.epoch(n)
		after = uint64(e)
		return err
	})
	if err != nil {
		return err
	}
	if after != uint64(before) {
		return fmt.Errorf("the epoch went from %d to %d while the active %s crashed %d times without a promotion (P6)", before, after, n.Name, crashes)
	}
	if err := checkGrowth(n, size, 0); err != nil {
		return err
	}
	if err := p.promote(n); err != nil {
		return err
	}
	p.load.move(n)
	return p.awaitCaughtUp()
}

// checkGrowth checks that a node's files grew no more than the writes account for.
func checkGrowth(n *node, before, acked int64) error {
	if got, most := dirSize(n.Dir), before+maxLoopGrowth+acked*1024; got > most {
		return fmt.Errorf("the files of %s grew from %d to %d bytes while it crashed %d times (P6)", n.Name, before, got, crashes)
	}
	return nil
}
