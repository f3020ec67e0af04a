package torture

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"repld/internal/base/failpoint"
	"repld/internal/operate/admin"
	"repld/test/support/cluster/harness"
)

func failpointScenario() scenario {
	return scenario{
		name: "failpoints", share: 4, kills: true, faultIDs: []string{"P1", "P2"},
		about: "kill the active or a standby at each failpoint in writes, promotion and recovery",
		skipReason: func(o Options) string {
			if o.Failpoints == "" && !strings.Contains(versionOrEmpty(o.Repld), "+failpoints") {
				return "requires a repld built with -tags failpoints; production builds deliberately omit them"
			}
			return ""
		},
		run: runFailpoints,
	}
}

func versionOrEmpty(bin string) string {
	v, err := versionOf(context.Background(), bin)
	if err != nil {
		return ""
	}
	return v
}

// runFailpoints covers P1 at each failpoint, and P2 at those in recovery.
func runFailpoints(_ context.Context, p *scenarioRun) error {
	p.bin, p.env = p.o.Failpoints, map[string][]string{}
	if p.bin == "" {
		p.bin = p.o.Repld
	}
	smallSegments := harness.Settings{"wal.segment_size": "128KiB"}
	if err := p.startCluster(fleetSpec{nodes: []string{"a", "b", "c"}, k: 1, settings: smallSegments}); err != nil {
		return err
	}
	p.startMainLoad(true)
	names := failpoint.Names()
	p.rnd.Shuffle(len(names), func(i, j int) { names[i], names[j] = names[j], names[i] })
	reached := map[string]bool{}
	for i := 0; p.nextRound(); i++ {
		name := names[i%len(names)]
		hit, err := p.failpoint(name)
		if err != nil {
			return fmt.Errorf("failpoint %s: %w", name, err)
		}
		reached[name] = reached[name] || hit
	}
	var missed []string
	for _, name := range names {
		if !reached[name] {
			missed = append(missed, name)
		}
	}
	p.note("%d of %d failpoints killed a process; not reached: %s", len(names)-len(missed), len(names), strings.Join(missed, " "))
	return p.finalCheck()
}

// failpoint arms one failpoint on a suitable node, drives the node to it and restarts the node. It
// reports whether the failpoint was reached.
func (p *scenarioRun) failpoint(name string) (hit bool, err error) {
	victim := p.randomOther(p.active)
	role := "standby"
	switch name {
	case failpoint.TokenTaken, failpoint.SlotBetween, failpoint.SlotWritten, failpoint.EpochStart:
		role = "candidate"
	case failpoint.SendFrames, failpoint.Command:
		role = "active"
	case failpoint.BeforeAck, failpoint.AfterAck, failpoint.RecoverLog, failpoint.RecoverCut, failpoint.RecoverState:
	default:
		role = []string{"standby", "active"}[p.rnd.IntN(2)]
	}
	at := 1 + p.rnd.IntN(40)
	switch name {
	case failpoint.TokenTaken, failpoint.SlotBetween, failpoint.SlotWritten, failpoint.EpochStart, failpoint.RecoverLog, failpoint.RecoverCut, failpoint.RecoverState,
		failpoint.FlushBegin, failpoint.FlushEnd, failpoint.WALRotate, failpoint.ManifestMade:
		at = 1
	}
	spec := fmt.Sprintf("REPLD_FAILPOINTS=%s=kill:%d", name, at)
	p.log.Info("failpoint", "name", name, "hit", at, "role", role, "node", victim.Name)
	p.kill(victim)
	if name == failpoint.RecoverCut {
		if err := tearLogTail(victim.Dir); err != nil {
			return false, err
		}
	}
	before := sizeOf(victim.Log)
	p.env[victim.Name] = []string{spec}
	err = p.up(victim)
	p.env[victim.Name] = nil
	if err != nil {
		return false, err
	}
	if role != "standby" {
		// The candidate is expected to die during the attempt. The attempt may be refused at first,
		// until the peers are connected.
		ctx, cancel := context.WithTimeout(p.ctx, 20*time.Second)
		for p.tryPromote(ctx, victim) != nil && victim.Alive() && ctx.Err() == nil {
			again := time.NewTimer(100 * time.Millisecond)
			select {
			case <-again.C:
			case <-ctx.Done():
				again.Stop()
			}
		}
		cancel()
	}
	wait := failpointWait
	if name == failpoint.WALRotate {
		wait *= 4 // a segment has to be filled
	}
	_ = p.until(wait, "end of "+victim.Name, func() error {
		if victim.Alive() {
			return fmt.Errorf("it runs")
		}
		return nil
	})
	hit = !victim.Alive() && strings.Contains(tailFrom(victim.Log, before), "failpoint "+name+":")
	switch {
	case victim.Alive():
		p.kill(victim) // not reached in time
	case hit:
		p.row.Kills++
		p.row.Faults++
	default:
		return false, p.exitError(victim)
	}
	if err := p.up(victim); err != nil {
		return hit, err
	}
	next := p.fleet.nodes[p.fleet.order[p.rnd.IntN(len(p.fleet.order))]]
	if err := p.promoteAndSettle(next); err != nil {
		return hit, err
	}
	return hit, p.awaitAcks(20)
}

// tearLogTail appends a partial, unacked frame to a stopped node's log, as a power loss during a
// write would.
func tearLogTail(data string) error {
	segments, err := filepath.Glob(filepath.Join(data, "groups", "default", "wal", "*.seg"))
	if err != nil {
		return err
	}
	slices.Sort(segments)
	for _, path := range slices.Backward(segments) {
		b, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		end := len(bytes.TrimRight(b, "\x00"))
		if end == 0 {
			continue // preallocated but unused
		}
		f, err := os.OpenFile(path, os.O_WRONLY, 0)
		if err != nil {
			return err
		}
		_, err = f.WriteAt(bytes.Repeat([]byte{0xa5}, 40), int64(end))
		return errors.Join(err, f.Close())
	}
	return fmt.Errorf("no segment in %s", data)
}

// failpointWait is how long a failpoint may take to be reached under load, including log recovery
// at startup.
const failpointWait = 3 * time.Second

// tryPromote makes one promotion attempt, and moves the load to n if it succeeds.
func (p *scenarioRun) tryPromote(ctx context.Context, n *node) error {
	err := p.until(5*time.Second, n.Name+" answers", func() error {
		if !n.Alive() {
			return nil
		}
		_, err := n.Status(ctx)
		return err
	})
	if err != nil {
		return err
	}
	if _, err := admin.Promote.Call(ctx, n.Admin(), promoteRequest, nil); err != nil {
		return err
	}
	p.active = n
	p.load.move(n)
	return nil
}

func sizeOf(path string) int64 {
	i, err := os.Stat(path)
	if err != nil {
		return 0
	}
	return i.Size()
}

// tailFrom is what was added to a file since it had size bytes.
func tailFrom(path string, size int64) string {
	b, err := os.ReadFile(path)
	if err != nil || int64(len(b)) < size {
		return ""
	}
	return string(b[size:])
}
