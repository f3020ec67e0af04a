//go:build e2e

package demo

import (
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"repld/internal/reshard/plan"
	"repld/internal/reshard/protocol"
	"repld/test/support/cluster"
	"repld/test/support/sharded"
	"repld/test/support/testenv"
)

// copyRate makes the copy last long enough for two failovers.
const copyRate = "256KiB"

// reshardDemo is the two clusters of a reshard, and their clients.
type reshardDemo struct {
	timeline
	t        *testing.T
	old, new *sharded.Cluster
	load     *reshardLoad
}

// TestReshardDemo is make demo-reshard. One group becomes four under load, and an active of each
// cluster is killed during the copy (R28).
func TestReshardDemo(t *testing.T) {
	testenv.OptIn(t, "DEMO", "run the demonstration, as make demo-reshard does")
	d := &reshardDemo{timeline: timeline{time.Now()}, t: t}
	title("A cluster with one shard and its clients, and an empty one with four")
	d.old = sharded.Start(t, sharded.Spec{Shards: 1, Suspect: cluster.LenientSuspect})
	d.new = d.old.StartTarget(4)
	d.load = startReshardLoad(t, d.old)
	d.say("%d keys are stored; %d cluster clients write, and %d workers wait in BLPOP", storedKeys, writerCount, queueCount)

	title("The new cluster copies the old one")
	d.run("start", "--rate", copyRate, "--plan")
	d.run("start", "--rate", copyRate, "--no-wait")
	d.load.withoutJobs(func() { d.killActive("old", d.old) })
	d.killActive("new", d.new)
	d.run("start", "--rate", "0")
	copyPause := d.load.takePause()

	title("Cut-over")
	failed := d.load.failed.Load()
	d.run("cut-over")
	cutOverPause := d.load.takePause()
	d.say("all clients follow the redirections; their longest wait was %v, and %d writes failed", cutOverPause, d.load.failed.Load()-failed)
	d.run("retire")
	longest := max(copyPause, cutOverPause, d.load.takePause())

	r := d.load.verify(d.new)
	fmt.Printf("\nacked=%d jobs=%d errors=%d lost=%d duplicates=%d cutover_pause=%v longest_pause=%v\n",
		r.acked, r.jobs, d.load.failed.Load(), r.lost, r.duplicates, cutOverPause, longest)
	if r.lost > 0 {
		t.Fail()
	}
}

// run runs replctl reshard on the new cluster, and shows its output.
func (d *reshardDemo) run(args ...string) {
	d.t.Helper()
	d.say("replctl reshard %s", strings.Join(args, " "))
	cluster.Until(d.t, sharded.Limit, func() error { // a busy machine can make a step time out
		out, err := d.new.Reshard(args...)
		show(out)
		return err
	})
}

// status returns the coordinator's status once every group answers.
func (d *reshardDemo) status() (s protocol.Status) {
	d.t.Helper()
	cluster.Until(d.t, sharded.Limit, func() error {
		out, err := d.new.Reshard("status", "-o", "json")
		if err != nil {
			return err
		}
		s = protocol.Status{}
		return json.Unmarshal([]byte(out), &s)
	})
	return s
}

// killActive kills the active of a cluster's first group in the middle of the copy, and
// restarts it after the failover. In the new cluster, that node is the coordinator.
func (d *reshardDemo) killActive(side string, c *sharded.Cluster) {
	d.t.Helper()
	var s protocol.Status
	cluster.Until(d.t, sharded.Limit, func() error {
		if s = d.status(); plan.Keys(s.Targets...) == 0 {
			return errors.New("no key has been copied")
		}
		return nil
	})
	if s.CaughtUp {
		d.t.Fatal("the copy has caught up before the kill")
	}
	killed := c.Groups[0].Active()
	killed.Kill()
	d.say("kill -9 of the active %s of the %s cluster, with %d keys copied", killed.Name, side, plan.Keys(s.Targets...))
	cluster.Until(d.t, sharded.Limit, func() error {
		if c.Groups[0].Active() == killed {
			return fmt.Errorf("no node has taken over from %s", killed.Name)
		}
		return nil
	})
	d.say("%s has taken over, and %s restarts", c.Groups[0].Active().Name, killed.Name)
	killed.Start()
	c.WaitHealthy()
}
