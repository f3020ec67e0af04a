package torture

import (
	"context"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"time"

	"repld/test/torture/lossyfs"
)

func lossyScenario() scenario {
	return scenario{
		name: "lossy", share: 3, cuts: true, faultIDs: []string{"D2", "D4", "D16"}, skipReason: func(Options) string { return lossyfs.SkipReason() },
		about: "use FUSE to simulate power losses that reorder unsynced writes, failed syncs that drop data, and slow syncs",
		run:   runLossy,
	}
}

// lossyDisk is a device backed by FUSE. It needs no remount, because a cut leaves it as after a
// reboot.
type lossyDisk struct {
	fs  *lossyfs.FS
	rnd *rand.Rand
}

func (d lossyDisk) Cut() error    { return d.fs.Cut(d.rnd) }
func (d lossyDisk) Detach() error { return nil }
func (d lossyDisk) Attach() error { return nil }

// slowSync is how long each sync of a slow disk lasts.
const slowSync = 200 * time.Millisecond

// runLossy covers D2 (unsynced writes lost in whole or in part), D4 (after a failed sync, the node
// acks nothing, does not retry and exits) and D16 (the node tolerates slow syncs).
func runLossy(_ context.Context, p *scenarioRun) error {
	fs, err := lossyfs.New(filepath.Join(p.dir, "below"), filepath.Join(p.dir, "lossy"))
	if err != nil {
		return err
	}
	p.addCleanup(fs.Close)
	c := &powerCutter{p: p, disk: lossyDisk{fs, p.rnd}, data: filepath.Join(fs.Mount, "data"), onDisk: filepath.Join(fs.Backing, "data")}
	if err := p.startCluster(fleetSpec{nodes: []string{"a", "b", "c"}, k: 1, data: map[string]string{"a": c.data}}); err != nil {
		return err
	}
	c.node = p.active
	p.startMainLoad(true)
	for i := 0; p.nextRound() || i < 3 && p.ctx.Err() == nil; i++ {
		if err := p.awaitAcks(5 + p.rnd.IntN(100)); err != nil {
			return err
		}
		switch {
		case i%8 == 1:
			err = c.failedSync(fs)
		case i%8 == 2:
			err = c.slowSyncs(fs)
		default:
			if err = c.cutAndCheck(); err == nil {
				err = p.promoteAndSettle(p.fleet.nodes[p.fleet.order[p.rnd.IntN(3)]])
			}
		}
		if err != nil {
			return err
		}
		p.row.Rounds = max(p.row.Rounds, i+1)
	}
	s := fs.Stats()
	p.note("%d syncs (%d failed); %d unsynced writes were lost and %d survived", s.Syncs, s.Failed, s.Lost, s.Kept)
	return p.finalCheck()
}

// failedSync fails one sync of the active's log.
func (c *powerCutter) failedSync(fs *lossyfs.FS) error {
	p := c.p
	if err := p.makeActive(c.node); err != nil {
		return err
	}
	p.row.Faults++
	fs.FailSync("/wal/")
	if err := p.awaitNoAcks(); err != nil {
		return fmt.Errorf("a sync of the log failed (D4): %w", err)
	}
	next := p.randomOther(c.node)
	if err := p.promote(next); err != nil {
		return err
	}
	p.load.move(next)
	if err := p.awaitAcks(20); err != nil {
		return err
	}
	return p.recoverNode(c.node, nil)
}

// slowSyncs slows the active's disk. The node must stay active and keep acking.
func (c *powerCutter) slowSyncs(fs *lossyfs.FS) error {
	p := c.p
	if err := p.makeActive(c.node); err != nil {
		return err
	}
	p.row.Faults++
	fs.SlowSync(slowSync)
	err := p.awaitAcks(20)
	fs.SlowSync(0)
	if err != nil {
		return fmt.Errorf("each sync takes %v (D16): %w", slowSync, err)
	}
	return p.awaitCaughtUp()
}
