package torture

import (
	"context"
	"fmt"
	"time"

	"repld/internal/operate/admin"
	"repld/test/support/cluster/harness"
)

func purgeScenario() scenario {
	return scenario{
		name: "purge", share: 3, faultIDs: []string{"P1", "D2"}, skipReason: needsDisk,
		about: "purge under load, and kill nodes or cut the power at random times of the purges",
		run:   runPurge,
	}
}

// runPurge checks that a purge, whole or interrupted, loses no write (R38). The archive spares the
// nodes from keeping their log for the salvage of what a killed active had not replicated.
func runPurge(_ context.Context, p *scenarioRun) error {
	c, err := p.newPowerCutter("a")
	if err != nil {
		return err
	}
	spec := fleetSpec{nodes: []string{"a", "b", "c"}, k: 1, data: map[string]string{"a": c.data}}
	spec.settings = harness.Settings{"archive.url": "file://" + p.dir + "/archive", "archive.interval": "200ms"}
	if err := p.startCluster(spec); err != nil {
		return err
	}
	c.node = p.active
	p.startMainLoad(true)
	for p.nextRound() {
		took, err := p.purgeAllNodes()
		if err == nil {
			err = p.interruptPurge(c, p.randomDuration(took+took/4))
		}
		if err != nil {
			return err
		}
	}
	if err := p.awaitAcks(50); err != nil {
		return err
	}
	return p.finalCheck()
}

// purgeAllNodes repeats a purge until the nodes have recovered enough, and returns its duration.
func (p *scenarioRun) purgeAllNodes() (took time.Duration, err error) {
	if err := p.awaitAcks(20 + p.rnd.IntN(300)); err != nil {
		return 0, err
	}
	err = p.until(time.Minute, "a complete purge", func() error {
		began := time.Now()
		r, err := admin.Purge.Call(p.ctx, p.active.Admin(), admin.PurgeRequest{Force: true}, nil)
		took = time.Since(began)
		if err == nil && len(r.Purged) < len(p.fleet.order) {
			return fmt.Errorf("deleted values remain: %v", r.Remains)
		}
		return err
	})
	return took, err
}

// interruptPurge injects a fault some time after the start of a purge, which goes on if it can.
func (p *scenarioRun) interruptPurge(c *powerCutter, after time.Duration) error {
	ended := make(chan struct{})
	defer func() { <-ended }()
	go func(active *admin.Client) {
		defer close(ended)
		_, _ = admin.Purge.Call(p.ctx, active, admin.PurgeRequest{Force: true}, nil) // it may fail
	}(p.active.Admin())
	p.pause(after)
	switch p.rnd.IntN(6) {
	case 0:
		return p.killActive()
	case 1:
		return p.killAndRestart(p.randomOther(p.active))
	case 2:
		return p.killAll()
	}
	if err := c.cutAndCheck(); err != nil {
		return err
	}
	return p.promoteAndSettle(p.fleet.nodes[p.fleet.order[p.rnd.IntN(3)]])
}
