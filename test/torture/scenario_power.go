package torture

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/internal/base/failpoint"
	"repld/internal/operate/admin"
	"repld/test/support/loopdisk"
	"repld/test/support/proc"
	"repld/wal"
)

func needsDisk(Options) string { return loopdisk.SkipReason() }

func powerAloneScenario() scenario {
	return scenario{
		name: "power-alone", share: 3, cuts: true, faultIDs: []string{"D2", "D21"}, skipReason: needsDisk,
		about: "simulate power losses of a single node on ext4; every acknowledged write must be on its disk",
		run:   runPowerAlone,
	}
}

// runPowerAlone covers D2 (lost unsynced writes) and D21 (directory entries). The node has no peer
// from which it could recover data.
func runPowerAlone(_ context.Context, p *scenarioRun) error {
	c, err := p.newPowerCutter("a")
	if err != nil {
		return err
	}
	if err := p.startCluster(fleetSpec{nodes: []string{"a"}, data: map[string]string{"a": c.data}}); err != nil {
		return err
	}
	c.node = p.active
	p.startMainLoad(true)
	for p.nextRound() {
		if err := p.awaitAcks(5 + p.rnd.IntN(200)); err != nil {
			return err
		}
		if err := c.cutAndCheck(); err != nil {
			return err
		}
	}
	return p.finalCheck()
}

func powerScenario() scenario {
	return scenario{
		name: "power", share: 4, cuts: true, faultIDs: []string{"D2", "D21", "D22"}, skipReason: needsDisk,
		about: "simulate power losses on ext4 for one of three nodes: as active, as standby or during its promotion",
		run:   runPower,
	}
}

// runPower covers D2, D21 and D22 (the epoch file and token after an interrupted promotion).
func runPower(_ context.Context, p *scenarioRun) error {
	p.env = map[string][]string{}
	if p.o.Failpoints != "" {
		p.bin = p.o.Failpoints
	}
	c, err := p.newPowerCutter("a")
	if err != nil {
		return err
	}
	if err := p.startCluster(fleetSpec{nodes: []string{"a", "b", "c"}, k: 1, data: map[string]string{"a": c.data}}); err != nil {
		return err
	}
	c.node = p.active
	p.startMainLoad(true)
	for p.nextRound() {
		if err := p.awaitAcks(5 + p.rnd.IntN(100)); err != nil {
			return err
		}
		if p.rnd.IntN(3) == 0 && p.active != c.node {
			c.grantedEpoch = p.startPromotion(c.node)
		}
		if err := c.cutAndCheck(); err != nil {
			return err
		}
		next := p.fleet.nodes[p.fleet.order[p.rnd.IntN(3)]]
		if err := p.promoteAndSettle(next); err != nil {
			return err
		}
	}
	return p.finalCheck()
}

// startPromotion starts promoting n. The returned function reports the highest epoch that a peer
// has granted to n, or 0.
func (p *scenarioRun) startPromotion(n *node) func() (wal.Epoch, error) {
	go func() {
		ctx, cancel := context.WithTimeout(p.ctx, 5*time.Second)
		defer cancel()
		// The power cut usually interrupts it.
		_, _ = admin.Promote.Call(ctx, n.Admin(), promoteRequest, nil)
	}()
	p.pause(p.randomDuration(60 * time.Millisecond))
	return func() (wal.Epoch, error) {
		var highest wal.Epoch
		for _, o := range p.fleet.others(n.Name) {
			s, err := o.Status(p.ctx)
			if err != nil {
				return 0, err
			}
			if s.Holder == n.Name {
				highest = max(highest, s.Epoch)
			}
		}
		return highest, nil
	}
}

// powerCutter simulates power losses for one node and its disk.
type powerCutter struct {
	p      *scenarioRun
	disk   device
	data   string // the node's data directory
	onDisk string // the same directory on the underlying disk
	node   *node
	// grantedEpoch, if set, returns the epoch that peers have granted the node. The node's own disk
	// must have it (R3).
	grantedEpoch func() (wal.Epoch, error)
}

func (p *scenarioRun) newPowerCutter(name string) (*powerCutter, error) {
	d, err := loopdisk.New(p.dir, name, diskBytes)
	if err != nil {
		return nil, err
	}
	p.addCleanup(d.Remove)
	data := filepath.Join(d.Mount, "data")
	return &powerCutter{p: p, disk: d, data: data, onDisk: data}, nil
}

// device is a disk whose power can be cut while no thread uses it.
type device interface {
	Cut() error
	Detach() error // after a Cut, Detach and Attach before using the disk again
	Attach() error
}

// cutAndCheck cuts the power, sometimes again during recovery, and checks that the disk has
// everything that the node acked.
func (c *powerCutter) cutAndCheck() error {
	p := c.p
	if err := c.cutOnce(); err != nil {
		return err
	}
	for p.rnd.IntN(3) == 0 {
		if err := p.up(c.node); err != nil {
			return err
		}
		p.pause(p.randomDuration(100 * time.Millisecond))
		if err := c.cutOnce(); err != nil {
			return fmt.Errorf("during recovery: %w", err)
		}
	}
	arm := c.arm()
	if err := p.up(c.node); err != nil {
		return err
	}
	if p.env != nil {
		p.env[c.node.Name] = nil
	}
	if arm != "" {
		if err := c.cutArmed(arm); err != nil {
			return err
		}
	}
	if len(p.fleet.order) == 1 {
		return p.awaitWritable(c.node)
	}
	return nil
}

// armedWait is how long an armed failpoint may take to be reached, including log recovery at
// startup.
const armedWait = 2 * time.Second

// cutArmed waits until the node stops at a failpoint and cuts the power there. If the failpoint is
// not reached in time, it cuts the power anyway and restarts the node unarmed, so that the node
// does not stop in a later round.
func (c *powerCutter) cutArmed(name string) error {
	p := c.p
	reached := proc.WaitFrozen(c.node.Process().PID(), armedWait) == nil
	if !reached && !c.node.Alive() {
		return p.exitError(c.node)
	}
	p.log.Info("power cut at a failpoint", "name", name, "reached", reached)
	if reached {
		p.row.Faults++
	}
	if err := c.cutOnce(); err != nil {
		return fmt.Errorf("at failpoint %s (reached: %t): %w", name, reached, err)
	}
	return p.up(c.node)
}

// arm may set a random failpoint in the write path or in recovery for the next start, if the binary
// supports failpoints. It returns the name, or "".
func (c *powerCutter) arm() string {
	p := c.p
	if p.env == nil || p.o.Failpoints == "" || p.rnd.IntN(2) == 0 {
		return ""
	}
	names := []string{failpoint.WALBeforeWrite, failpoint.WALAfterWrite, failpoint.WALBeforeSync, failpoint.WALAfterSync, failpoint.BeforeAck, failpoint.AfterAck,
		failpoint.BeforeApply, failpoint.AfterApply, failpoint.RecoverLog, failpoint.RecoverState, failpoint.ManifestMade, failpoint.WALRotate}
	name := names[p.rnd.IntN(len(names))]
	at := 1 + p.rnd.IntN(20)
	if name == failpoint.RecoverLog || name == failpoint.RecoverState || name == failpoint.ManifestMade || name == failpoint.WALRotate {
		at = 1
	}
	p.env[c.node.Name] = []string{fmt.Sprintf("REPLD_FAILPOINTS=%s=stop:%d", name, at)}
	return name
}

// cutOnce stops all threads, cuts the power, kills the process, mounts again, and compares the disk
// with what the node had promised.
func (c *powerCutter) cutOnce() error {
	p, n := c.p, c.node
	if err := n.Process().Freeze(); err != nil {
		return err
	}
	acked, err := c.highestAcked()
	if err != nil {
		return err
	}
	var epoch wal.Epoch
	if c.grantedEpoch != nil {
		if epoch, err = c.grantedEpoch(); err != nil {
			return err
		}
		c.grantedEpoch = nil
	}
	if err := c.disk.Cut(); err != nil {
		return err
	}
	p.row.Cuts++
	n.Process().Kill()
	if err := c.disk.Detach(); err != nil {
		return err
	}
	if err := c.disk.Attach(); err != nil {
		return err
	}
	rep, err := wal.Verify(vfs.Default, filepath.Join(c.onDisk, "groups", "default", "wal"), wal.VerifyOptions{})
	if rep.End.LSN < acked {
		return fmt.Errorf("after power cut %d, the log of %s ends at %v, but the node had acknowledged LSN %d (R1, D2): %w", p.row.Cuts, n.Name, rep.End, acked, errors.Join(err, errLost))
	}
	if epoch == 0 {
		return nil
	}
	have, err := epochOnDisk(c.onDisk)
	if err != nil {
		return fmt.Errorf("epoch file after power cut %d: %w", p.row.Cuts, err)
	}
	if have < epoch {
		return fmt.Errorf("after power cut %d, the epoch file of %s has epoch %d, but its peers had granted it epoch %d (R3, D22)", p.row.Cuts, n.Name, have, epoch)
	}
	return nil
}

var errLost = errors.New("acknowledged records were lost")

// highestAcked returns the highest LSN that the frozen node has acked, to clients or to the active.
func (c *powerCutter) highestAcked() (wal.LSN, error) {
	p := c.p
	var lsn wal.LSN
	for _, l := range p.loads {
		lsn = max(lsn, l.highestAcked(c.node.Name))
	}
	if p.active == c.node || len(p.fleet.order) == 1 {
		return lsn, nil
	}
	s, err := p.active.Status(p.ctx)
	if err != nil {
		return 0, err
	}
	for _, x := range s.Standbys {
		if x.Node == c.node.Name {
			lsn = max(lsn, x.Durable)
		}
	}
	return lsn, nil
}
