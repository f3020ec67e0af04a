package torture

import (
	"context"
	"time"
)

func killScenario() scenario {
	return scenario{
		name: "kill", share: 5, kills: true, faultIDs: []string{"P1", "P2", "P5"},
		about: "kill the active, a standby or all nodes at random times under load, and again during recovery",
		run:   runKill,
	}
}

// runKill covers P1 (a kill at a random point of the write path), P2 (a kill during recovery) and
// P5 (an OOM kill, which is also a SIGKILL).
func runKill(_ context.Context, p *scenarioRun) error {
	if err := p.startCluster(fleetSpec{nodes: []string{"a", "b", "c"}, k: 1}); err != nil {
		return err
	}
	p.startMainLoad(true)
	for p.nextRound() {
		if err := p.awaitAcks(20 + p.rnd.IntN(300)); err != nil {
			return err
		}
		var err error
		switch x := p.rnd.IntN(10); {
		case x < 5:
			err = p.killActive()
		case x < 8:
			err = p.killAndRestart(p.randomOther(p.active))
		default:
			err = p.killAll()
		}
		if err != nil {
			return err
		}
	}
	return p.finalCheck()
}

// killActive kills the active. It then promotes another node, or the same node after a restart.
func (p *scenarioRun) killActive() error {
	old, next := p.active, p.randomOther(p.active)
	p.kill(old)
	if p.rnd.IntN(3) == 0 {
		next = old
		if err := p.restart(old); err != nil {
			return err
		}
	}
	if err := p.promote(next); err != nil {
		return err
	}
	p.load.move(next)
	if old != next {
		if err := p.restart(old); err != nil {
			return err
		}
	}
	return p.awaitCaughtUp()
}

func (p *scenarioRun) killAndRestart(n *node) error {
	p.kill(n)
	if err := p.restart(n); err != nil {
		return err
	}
	return p.awaitCaughtUp()
}

// killAll kills all nodes almost simultaneously. Any node may be promoted next, because every acked
// write is on two disks and the survey finds it.
func (p *scenarioRun) killAll() error {
	for _, name := range p.fleet.order {
		p.kill(p.fleet.nodes[name])
		p.pause(p.randomDuration(2 * time.Millisecond))
	}
	for _, name := range p.fleet.order {
		if err := p.restart(p.fleet.nodes[name]); err != nil {
			return err
		}
	}
	next := p.fleet.nodes[p.fleet.order[p.rnd.IntN(len(p.fleet.order))]]
	if err := p.promote(next); err != nil {
		return err
	}
	p.load.move(next)
	return p.awaitCaughtUp()
}

// restart starts a node. With probability 1/2 each time, it kills the node during recovery and
// starts it again (P2).
func (p *scenarioRun) restart(n *node) error {
	for p.rnd.IntN(2) == 0 {
		if err := p.up(n); err != nil {
			return err
		}
		p.pause(p.randomDuration(120 * time.Millisecond))
		p.kill(n)
	}
	return p.up(n)
}
