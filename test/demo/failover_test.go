//go:build e2e

package demo

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/redis/go-redis/v9"

	"repld/failover"
	"repld/test/support/cluster"
	"repld/test/support/cluster/harness"
	"repld/wal"
)

// TestFailoverDemo is make demo.
func TestFailoverDemo(t *testing.T) {
	d := begin(t, 3*time.Second)
	title("%d clients write through a's unix socket; a write is acknowledged when a and one standby have it on disk",
		writerCount)
	d.startWriters(d.a)
	d.showProgress(4)
	d.showStatus(d.a)
	took := d.killActive()
	d.restartOldActive()
	d.resumeOldActive(d.freezeActive())
	acked := d.checkNoLoss()
	d.verifyCopies()
	fmt.Printf("\ndemo: acked=%d lost=0 fenced=ok verify=ok promote_ms=%d\n", acked, took.Milliseconds())
}

// killActive kills a under load, and returns how long the promotion of b took.
func (d *demo) killActive() time.Duration {
	title("The active crashes: SIGKILL under load")
	acked, died := d.writers.Acked(), time.Now()
	d.a.Kill()
	d.say("a was killed after %d acknowledged writes; promoting b", acked)
	_, took := d.promote(d.b, "--reason", "a was killed")
	d.writers.Move(d.b)
	d.say("replctl promote b: took %d ms; write downtime from the crash until b acknowledged a write: %d ms",
		took.Milliseconds(), d.awaitFirstAck().Sub(died).Milliseconds())
	d.showProgress(3)
	return took
}

// restartOldActive restarts a, which must learn the new epoch, reject writes and become a standby.
func (d *demo) restartOldActive() {
	title("The old active restarts")
	old := d.epochOnDisk(d.a)
	if old >= d.epoch {
		d.t.Fatalf("a's epoch on disk is %d, b was promoted to %d", old, d.epoch)
	}
	d.say("a still has epoch %d on disk, and the cluster is at epoch %d; restarting a", old, d.epoch)
	d.must(d.a.TryStart())
	d.say("a write to a is refused: -%v", d.awaitReadOnly(d.a))
	d.awaitRejoin(d.a)
	d.showProgress(2)
}

// epochOnDisk reads the epoch of a stopped node. It opens a copy of the epoch file, because opening
// the original could repair it.
func (d *demo) epochOnDisk(n *cluster.Node) wal.Epoch {
	text, err := os.ReadFile(filepath.Join(n.Dir, "groups", "default", "epoch"))
	d.must(err)
	dir := d.t.TempDir()
	d.must(os.WriteFile(filepath.Join(dir, "epoch"), text, 0o600))
	slots, _, err := failover.OpenSlots(failover.StateFileOptions{FS: vfs.Default, Dir: dir})
	d.must(err)
	defer slots.Close()
	return slots.State().Epoch()
}

// awaitReadOnly writes to n until the reply is -READONLY, and returns that. No write may succeed.
func (d *demo) awaitReadOnly(n *cluster.Node) (refusal error) {
	cluster.Until(d.t, waitLimit, func() error {
		refusal = n.Redis().Set(d.t.Context(), "fence:"+n.Name, "must not be written", 0).Err()
		if refusal == nil {
			d.t.Fatalf("%s took a write although its epoch is over (R2)", n.Name)
		}
		if redis.HasErrorPrefix(refusal, "READONLY") {
			return nil
		}
		return refusal
	})
	return refusal
}

// freezeActive stops b without killing it and promotes a, so b does not know that it was replaced.
// It returns the clients that stay connected to b.
func (d *demo) freezeActive() (waiting *cluster.Writers) {
	title("The active freezes: SIGSTOP under load, like a stalled machine")
	d.b.Pause()
	d.say("b is frozen; promoting a")
	_, took := d.promote(d.a, "--reason", "b is frozen")
	waiting = d.writers
	d.startWriters(d.a)
	d.awaitFirstAck()
	d.say("replctl promote a: took %d ms; %d new clients write to a in epoch %d",
		took.Milliseconds(), writerCount, d.epoch)
	d.showProgress(2)
	return waiting
}

// resumeOldActive resumes b. It may acknowledge a write that was committed before it froze, but no
// write that it receives from now on.
func (d *demo) resumeOldActive(waiting *cluster.Writers) {
	title("The frozen active resumes, unaware that it was replaced")
	d.say("%d clients are still waiting for b to answer their writes; sending SIGCONT", writerCount)
	resumed, acked := time.Now(), waiting.Acked()
	refusedBefore, unknownBefore := waiting.Failures()
	d.b.Resume()
	_ = d.awaitReadOnly(d.b)
	d.awaitRejoin(d.b)
	late := waiting.Stop() - acked
	if waiting.AckedAnySentAfter(resumed) {
		d.t.Fatal("b acknowledged a write that it got after it was replaced (R2)")
	}
	refused, unknown := waiting.Failures()
	d.say("b acknowledged no new write: %d were rejected with -READONLY, and %d had an unknown outcome",
		refused-refusedBefore, unknown-unknownBefore)
	if late > 0 {
		d.say("%d acknowledgements were already in flight when b froze; those writes must survive and are checked below",
			late)
	}
	if text := d.replctl(d.b, "diverged", "list"); !strings.Contains(text, "no quarantined records") {
		d.say("unacknowledged writes that only b had were quarantined, not deleted:")
		show(text)
	}
	d.showProgress(1)
}

// checkNoLoss stops the writers, waits for all nodes to catch up, and reads back every acknowledged
// write. It returns their number.
func (d *demo) checkNoLoss() int {
	title("Was anything lost?")
	d.writers.Stop()
	d.b.WaitCaughtUp(d.a, waitLimit)
	d.c.WaitCaughtUp(d.a, waitLimit)
	acked, refused, unknown := d.totals()
	d.say("%d writes were acknowledged, %d had an unknown outcome, %d were refused", acked, unknown, refused)
	for _, w := range d.all {
		w.Check(d.a)
	}
	d.say("no acknowledged write was lost")
	d.showStatus(d.a)
	return acked
}

// verifyCopies compares the running nodes, stops them, and verifies each data directory.
func (d *demo) verifyCopies() {
	title("Do all nodes hold the same data, and are their files intact?")
	show(d.replctl(d.a, "verify"))
	d.must(harness.StopTogether(d.cluster.Cluster.Nodes...))
	d.say("all nodes stopped; verifying their files")
	for _, n := range d.nodes {
		show(d.replctlAllowing(0, "verify", n.Dir))
	}
}
