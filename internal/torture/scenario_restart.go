package torture

import (
	"context"
	"fmt"
	"time"
)

func restartScenario() scenario {
	return scenario{
		name: "restart-loop", share: 2, kills: true, rows: []string{"P2", "P6"},
		about: "put a standby and then the active in a crash loop; the epoch must not change and disk usage must stay bounded",
		run:   runRestart,
	}
}

// Bounds of a crash loop.
const (
	crashes  = 6
	loopRoom = 24 << 20 // bytes that the data directory may grow beyond the written data
)

// runRestart covers P6 (a crash loop under a supervisor) and P2.
func runRestart(_ context.Context, p *play) error {
	if err := p.build(layout{nodes: []string{"a", "b", "c"}, k: 1}); err != nil {
		return err
	}
	p.begin(true)
	for p.more() {
		if err := p.acks(50); err != nil {
			return err
		}
		if err := p.loop(p.any(p.active)); err != nil {
			return err
		}
		if err := p.caughtUp(); err != nil {
			return err
		}
		if err := p.loopActive(); err != nil {
			return err
		}
	}
	return p.judge()
}

// crashLoopStandby crashes a standby repeatedly. The epoch must not change, and writes must
// continue.
func (p *play) loop(n *node) error {
	before, err := p.epoch(p.active)
	if err != nil {
		return err
	}
	size, acked := grown(n.data), p.load.acked.Load()
	for range crashes {
		p.kill(n)
		if err := p.up(n); err != nil {
			return err
		}
		p.pause(p.upTo(250 * time.Millisecond))
	}
	if err := p.acks(20); err != nil {
		return fmt.Errorf("while %s crashes in a loop: %w", n.name, err)
	}
	after, err := p.epoch(p.active)
	if err != nil {
		return err
	}
	if after != before {
		return fmt.Errorf("the epoch went from %d to %d while %s crashed %d times (P6)", before, after, n.name, crashes)
	}
	return bounded(n, size, p.load.acked.Load()-acked)
}

// crashLoopActive crashes the active repeatedly. The restarts alone must not change the epoch.
func (p *play) loopActive() error {
	n := p.active
	before, err := p.epoch(n)
	if err != nil {
		return err
	}
	size := grown(n.data)
	for range crashes {
		p.kill(n)
		if err := p.up(n); err != nil {
			return err
		}
		p.pause(p.upTo(250 * time.Millisecond))
	}
	var after uint64
	err = p.awaitProgress(60*time.Second, n.name+" answers", func() error {
		if !n.proc.alive() {
			return p.died(n)
		}
		e, err := p.epoch(n)
		after = uint64(e)
		return err
	})
	if err != nil {
		return err
	}
	if after != uint64(before) {
		return fmt.Errorf("the epoch went from %d to %d while the active %s crashed %d times without a promotion (P6)", before, after, n.name, crashes)
	}
	if err := bounded(n, size, 0); err != nil {
		return err
	}
	if err := p.promote(n); err != nil {
		return err
	}
	p.load.move(n)
	return p.caughtUp()
}

// checkGrowth checks that a node's files grew no more than the writes account for.
func bounded(n *node, before, acked int64) error {
	if got, most := grown(n.data), before+loopRoom+acked*1024; got > most {
		return fmt.Errorf("the files of %s grew from %d to %d bytes while it crashed %d times (P6)", n.name, before, got, crashes)
	}
	return nil
}
