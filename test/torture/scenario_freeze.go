package torture

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"repld/internal/operate/admin"
)

func freezeScenario() scenario {
	return scenario{
		name: "freeze", share: 3, faultIDs: []string{"P3", "H9"},
		about: "freeze the active, promote another node, resume the old active with clients still connected, then switch over under load",
		run:   runFreeze,
	}
}

// runFreeze covers P3 (the resumed active acks nothing in its old epoch, serves no reads as the
// active, and steps down) and H9 (its diverged records are quarantined).
func runFreeze(_ context.Context, p *scenarioRun) error {
	if err := p.startCluster(fleetSpec{nodes: []string{"a", "b", "c"}, k: 1}); err != nil {
		return err
	}
	p.startMainLoad(true)
	for p.nextRound() {
		if err := p.awaitAcks(50 + p.rnd.IntN(200)); err != nil {
			return err
		}
		if err := p.freezeActive(); err != nil {
			return err
		}
		if err := p.switchover(p.randomOther(p.active)); err != nil {
			return err
		}
	}
	return p.finalCheck()
}

// switchover moves the active role to another node while clients write and workers block.
func (p *scenarioRun) switchover(to *node) error {
	err := p.until(60*time.Second, "switchover to "+to.Name, func() error {
		ctx, cancel := context.WithTimeout(p.ctx, 30*time.Second)
		defer cancel()
		_, err := admin.Switchover.Call(ctx, p.active.Admin(), admin.SwitchoverRequest{To: to.Name, Reason: "torture"}, nil)
		if s, statusErr := to.Status(ctx); statusErr == nil && s.Role == admin.RoleActive {
			return nil // it succeeded even if the reply was lost
		}
		return err
	})
	if err != nil {
		return err
	}
	p.active = to
	p.load.move(to)
	return p.awaitCaughtUp()
}

func (p *scenarioRun) freezeActive() error {
	old, next := p.active, p.randomOther(p.active)
	// These clients stay on the frozen node. Their reads and writes are checked with all others.
	pinned := p.startLoad(fmt.Sprintf("loyal%d", len(p.loads)), 4, true, old)
	defer pinned.cancel()
	if err := p.until(20*time.Second, "clients pinned to the active can write", func() error {
		if pinned.acked.Load() < 10 {
			return errors.New("too few commands were acknowledged")
		}
		return nil
	}); err != nil {
		return err
	}
	p.row.Faults++
	if err := old.Process().Freeze(); err != nil {
		return err
	}
	if err := p.promote(next); err != nil {
		return errors.Join(err, old.Process().Resume())
	}
	p.load.move(next)
	if err := p.awaitAcks(20 + p.rnd.IntN(100)); err != nil {
		return errors.Join(err, old.Process().Resume())
	}
	if err := old.Process().Resume(); err != nil {
		return err
	}
	if err := p.awaitReadOnly(old); err != nil {
		return err
	}
	pinned.stop()
	return p.awaitCaughtUp()
}

// awaitReadOnly waits until a node answers a write with READONLY. An acknowledgement breaks R2.
func (p *scenarioRun) awaitReadOnly(n *node) error {
	var taken error
	err := p.until(30*time.Second, n.Name+" steps down", func() error {
		ctx, cancel := context.WithTimeout(p.ctx, 10*time.Second)
		defer cancel()
		err := n.redis.Set(ctx, "torture:stale", n.Name, 0).Err()
		if err == nil {
			taken = fmt.Errorf("%s acked a write after %s had been promoted (R2)", n.Name, p.active.Name)
			return nil
		}
		if !strings.HasPrefix(err.Error(), "READONLY") {
			return err
		}
		return nil
	})
	return errors.Join(err, taken)
}
