package torture

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"repld/internal/base/datadir"
	"repld/internal/operate/admin"
)

// checkpointFault is what happens to all checkpoints of a node before a restore.
type checkpointFault string

const (
	checkpointsIntact     checkpointFault = "intact"
	checkpointsDamaged    checkpointFault = "damaged"
	checkpointsIncomplete checkpointFault = "incomplete"
	checkpointsMissing    checkpointFault = "missing"
	checkpointsDiverged   checkpointFault = "diverged"
)

// undoTwice restores the running cluster twice. The second time, it also offers the checkpoints
// of the history that the first has replaced.
func (c *restoreRun) undoTwice() error {
	err := c.undo(checkpointsIntact, checkpointsDamaged, checkpointsIncomplete)
	if err != nil {
		return err
	}
	return c.undo(checkpointsIntact, checkpointsDiverged, checkpointsMissing)
}

// undo takes checkpoints before and after a recovery point, gives each node one of the faults, and
// restores that point in place. All nodes must then have its digest, without a seeding (R35).
func (c *restoreRun) undo(faults ...checkpointFault) error {
	c.recoveryPoints = nil
	err := errors.Join(c.write(500), c.checkpointAll(), c.write(100), c.addRecoveryPoint(),
		c.write(100), c.checkpointAll(), c.awaitArchived())
	if err != nil {
		return err
	}
	faultOf := map[string]checkpointFault{}
	for i, j := range c.rnd.Perm(len(faults)) {
		n := c.fleet.nodes[c.fleet.order[i]]
		faultOf[n.Name] = faults[j]
		if err := c.injectCheckpointFault(n, faults[j]); err != nil {
			return err
		}
	}
	c.active = c.fleet.nodes[c.fleet.order[c.rnd.IntN(len(c.fleet.order))]]
	sources, err := c.restoreInPlace(c.recoveryPoints[0])
	for name, fault := range faultOf {
		if err == nil && strings.HasPrefix(sources[name], "checkpoint") != (fault == checkpointsIntact) {
			err = fmt.Errorf("the copies are from %v", sources)
		}
	}
	if err != nil {
		return fmt.Errorf("restore on %s with the checkpoints %v: %w", c.active.Name, faultOf, err)
	}
	c.undos++
	return errors.Join(c.awaitCaughtUp(), c.checkNotSeeded(), c.verify())
}

func (c *restoreRun) checkpointAll() error {
	err := c.awaitCaughtUp()
	for _, n := range c.fleet.nodes {
		if err == nil {
			_, err = admin.Checkpoints.Call(c.ctx, n.Admin(), admin.CheckpointsRequest{Create: true}, nil)
		}
	}
	return err
}

func (c *restoreRun) injectCheckpointFault(n *node, fault checkpointFault) (err error) {
	ring := filepath.Join(datadir.Groups, datadir.DefaultGroup, datadir.Ring)
	checkpoints, _ := filepath.Glob(filepath.Join(n.Dir, ring, "0*")) // the patterns are valid
	for _, dir := range checkpoints {
		tables, _ := filepath.Glob(filepath.Join(dir, "*.sst"))
		switch {
		case fault == checkpointsIntact || tables == nil:
		case fault == checkpointsDamaged:
			err = errors.Join(err, c.replaceWithDamaged(tables[c.rnd.IntN(len(tables))]))
		case fault == checkpointsIncomplete:
			err = errors.Join(err, os.Remove(tables[c.rnd.IntN(len(tables))]))
		default:
			err = errors.Join(err, os.RemoveAll(dir))
		}
	}
	if fault != checkpointsDiverged {
		return err
	}
	replaced, _ := filepath.Glob(filepath.Join(n.Dir, datadir.Replaced, "*", "*", ring, "0*"))
	if replaced == nil {
		return fmt.Errorf("%s has not kept its former checkpoints", n.Name)
	}
	undone := replaced[len(replaced)-1]
	return errors.Join(err, os.Rename(undone, filepath.Join(n.Dir, ring, filepath.Base(undone))))
}

// replaceWithDamaged flips a bit of the rows in a copy of a table, which the state may share.
func (c *restoreRun) replaceWithDamaged(table string) error {
	content, err := os.ReadFile(table)
	if err != nil {
		return err
	}
	content[c.rnd.IntN(len(content)/16)] ^= 1 << c.rnd.IntN(8)
	return errors.Join(os.Remove(table), os.WriteFile(table, content, 0o600))
}

// restoreInPlace runs the command on the future active, and returns the source of each node's copy.
func (c *restoreRun) restoreInPlace(point recoveryPoint) (sources map[string]string, _ error) {
	target := fmt.Sprint("--to-lsn=", point.at.LSN)
	if c.rnd.IntN(2) == 0 {
		target = "--to-time=" + point.time.UTC().Format(time.RFC3339Nano)
	}
	var said bytes.Buffer
	cmd := exec.CommandContext(c.ctx, siblingBinary(c.o, "replctl"), "--config", c.active.ConfigFile,
		"restore", "--in-place", target, "--force", "-o", "json")
	cmd.Env = append(os.Environ(), storeEnv...)
	cmd.Stderr = &said
	out, err := cmd.Output()
	var r restoreResult
	if err := errors.Join(err, json.Unmarshal(out, &r)); err != nil {
		return nil, fmt.Errorf("%w: %s", err, &said)
	}
	if r.Digest.Hash != point.digest {
		return nil, fmt.Errorf("%s gives the digest %s, expected %s", target, r.Digest.Hash, point.digest)
	}
	for _, undone := range r.Branch.Awaits {
		req := admin.SalvageRequest{Name: undone.Name, GiveUp: true}
		if _, err := admin.Salvage.Call(c.ctx, c.active.Admin(), req, nil); err != nil {
			return nil, err
		}
	}
	sources = map[string]string{c.active.Name: r.Local}
	for _, standby := range r.Standbys {
		sources[standby.Node] = standby.From
	}
	return sources, nil
}

func (c *restoreRun) checkNotSeeded() error {
	for _, n := range c.fleet.others(c.active.Name) {
		s, err := n.Status(c.ctx)
		if from := admin.ValueOrZero(s.Seed).From; from != "restore" {
			return errors.Join(err, fmt.Errorf("%s has its state from %q", n.Name, from))
		}
	}
	return nil
}
