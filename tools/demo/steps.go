package main

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"time"

	"repld/internal/operate/admin"
	"repld/test/support/cluster/harness"
	"repld/wal"
)

// demo holds the state of the demonstration. Each step is a method, and run calls them in order.
type demo struct {
	*cluster
	writers writers
	pinned  *pinnedClients // clients of the node that is frozen
	start   time.Time

	acked   int
	lost    int
	promote time.Duration // duration of replctl promote after the first failure
	epoch   wal.Epoch     // epoch of the latest promotion
}

// logf prints one line of narration with the time since the start.
func (d *demo) logf(format string, args ...any) {
	fmt.Printf("%5.1fs  %s\n", time.Since(d.start).Seconds(), fmt.Sprintf(format, args...))
}

func (d *demo) title(text string) { fmt.Printf("\n== %s\n", text) }

func (d *demo) show(text string) {
	for line := range strings.SplitSeq(strings.TrimRight(text, "\n"), "\n") {
		fmt.Printf("        | %s\n", line)
	}
}

// begin starts three empty nodes and promotes a.
func (d *demo) begin(ctx context.Context) error {
	d.title(fmt.Sprintf("Three nodes: a and b apply writes immediately; c is a delayed standby that applies them %s later", d.delay))
	for _, n := range d.Nodes {
		if err := n.Start(ctx); err != nil {
			return err
		}
	}
	err := waitFor(ctx, 20*time.Second, "a sees both others", func(ctx context.Context) (bool, error) {
		st, err := d.nodes["a"].CheckPeers(ctx)
		return err == nil && len(st.Nodes) == len(names), err
	})
	if err != nil {
		return err
	}
	d.logf("all nodes started; none is active yet, because this demo uses manual promotion")
	took, err := d.promoteNode(ctx, "a", "first start")
	if err != nil {
		return err
	}
	d.logf("replctl promote a: took %d ms", took.Milliseconds())
	return d.showStatus(ctx, "a")
}

// write lets the writers run against a.
func (d *demo) write(ctx context.Context) error {
	d.title("16 clients write through a's unix socket; a write is acknowledged when a and one standby have it on disk")
	d.writers.start(ctx, d.nodes["a"])
	if err := d.progress(ctx, 4*time.Second); err != nil {
		return err
	}
	return d.showStatus(ctx, "a")
}

// killActive kills a in mid-traffic and promotes b.
func (d *demo) killActive(ctx context.Context) error {
	d.title("The active crashes: SIGKILL under load")
	before := d.writers.acked.Load()
	died := time.Now()
	d.nodes["a"].Process().Kill()
	d.logf("a was killed after %d acknowledged writes; promoting b", before)
	took, err := d.promoteNode(ctx, "b", "a was killed")
	if err != nil {
		return err
	}
	d.promote = took
	if err := d.moveWriters(ctx, "b"); err != nil {
		return err
	}
	d.logf("replctl promote b: took %d ms; write downtime from the crash until b acknowledged a write: %d ms", took.Milliseconds(), d.firstAck().Sub(died).Milliseconds())
	return d.progress(ctx, 3*time.Second)
}

// restartA restarts the old active, which must learn the new epoch, reject writes and become a
// standby.
func (d *demo) restartA(ctx context.Context) error {
	d.title("The old active restarts")
	a := d.nodes["a"]
	old, err := a.epochOnDisk()
	if err != nil {
		return fmt.Errorf("read a's epoch: %w", err)
	}
	if old >= d.epoch {
		return fmt.Errorf("a's epoch on disk is %d, b was promoted to %d", old, d.epoch)
	}
	d.logf("a still has epoch %d on disk, and the cluster is at epoch %d; restarting a", old, d.epoch)
	if err := d.nodes["a"].Launch(); err != nil {
		return err
	}
	refusal, err := d.waitReadOnly(ctx, a)
	if err != nil {
		return err
	}
	d.logf("a write to a is refused: -%s", refusal)
	if err := d.waitRejoined(ctx, a); err != nil {
		return err
	}
	return d.progress(ctx, 2*time.Second)
}

// freezeActive stops b without killing it and promotes a: b does not know that it was replaced.
func (d *demo) freezeActive(ctx context.Context) error {
	d.title("The active freezes: SIGSTOP under load, like a stalled machine")
	b := d.nodes["b"]
	var err error
	if d.pinned, err = startPinnedClients(ctx, b); err != nil {
		return err
	}
	if err := d.pinned.waitForAcks(ctx); err != nil {
		return err
	}
	if err := b.Freeze(); err != nil {
		return err
	}
	d.logf("b is frozen; promoting a")
	took, err := d.promoteNode(ctx, "a", "b is frozen")
	if err != nil {
		return err
	}
	if err := d.moveWriters(ctx, "a"); err != nil {
		return err
	}
	d.logf("replctl promote a: took %d ms; clients write to a in epoch %d", took.Milliseconds(), d.epoch)
	return d.progress(ctx, 2*time.Second)
}

// resumeB resumes b while clients are still connected to it. It must not acknowledge any new write.
func (d *demo) resumeB(ctx context.Context) error {
	d.title("The frozen active resumes, unaware that it was replaced")
	b := d.nodes["b"]
	pinned := d.pinned
	pinned.mark()
	d.logf("%d clients are still waiting for b to answer their writes; sending SIGCONT", len(pinned.conns))
	if err := b.Resume(); err != nil {
		return err
	}
	if _, err := d.waitReadOnly(ctx, b); err != nil {
		return err
	}
	if err := d.waitRejoined(ctx, b); err != nil {
		return err
	}
	pinned.stop()
	if n := pinned.stale.Load(); n > 0 {
		return fmt.Errorf("b acknowledged %d writes that it got after it was replaced (R2)", n)
	}
	d.logf("b acknowledged no new write: %d were rejected with -READONLY, and %d had an unknown outcome", pinned.refused.Load(), pinned.unknown.Load())
	if n := pinned.late.Load(); n > 0 {
		d.logf("%d acknowledgements were already in flight when b froze; those writes must survive and are checked below", n)
	}
	if text, err := d.replctl(ctx, "--config", b.ConfigFile, "diverged", "list"); err != nil {
		return err
	} else if !strings.Contains(text, "no quarantined records") {
		d.logf("unacknowledged writes that only b had were quarantined, not deleted:")
		d.show(text)
	}
	return d.progress(ctx, time.Second)
}

// checkNoLoss stops the writers, waits for all nodes to catch up, and reads back every acknowledged
// write.
func (d *demo) checkNoLoss(ctx context.Context) error {
	d.title("Was anything lost?")
	d.writers.stop()
	a := d.nodes["a"]
	top, err := a.Status(ctx)
	if err != nil {
		return err
	}
	for _, name := range names {
		n := d.nodes[name]
		err := waitFor(ctx, 20*time.Second+applyDelay, name+" has applied everything", func(ctx context.Context) (bool, error) {
			st, err := n.Status(ctx)
			return err == nil && st.Applied.LSN >= top.End.LSN, err
		})
		if err != nil {
			return err
		}
	}
	total, lost, err := d.writers.missing(ctx, a)
	if err != nil {
		return err
	}
	more, gone, err := d.pinned.missing(ctx, a)
	if err != nil {
		return err
	}
	total, lost = total+more, append(lost, gone...)
	d.acked, d.lost = total, len(lost)
	d.logf("%d writes were acknowledged, %d had an unknown outcome, %d were refused", total, d.writers.unknown.Load(), d.writers.refused.Load())
	if len(lost) > 0 {
		return fmt.Errorf("%d of %d acknowledged writes are missing, the first is %s (R1)", len(lost), total, lost[0])
	}
	d.logf("no acknowledged write was lost")
	return d.showStatus(ctx, "a")
}

// verifyCopies compares the running nodes, stops them, and verifies each data directory.
func (d *demo) verifyCopies(ctx context.Context) error {
	d.title("Do all nodes hold the same data, and are their files intact?")
	text, err := d.replctl(ctx, "--config", d.nodes["a"].ConfigFile, "verify")
	if err != nil {
		return err
	}
	d.show(text)
	if err := harness.StopTogether(d.Nodes...); err != nil {
		return err
	}
	d.logf("all nodes stopped; verifying their files")
	for _, name := range names {
		text, err := d.replctl(ctx, "verify", d.nodes[name].Dir)
		if err != nil {
			return err
		}
		d.show(text)
	}
	fmt.Println()
	return nil
}

// promoteNode runs replctl promote and returns how long it took.
func (d *demo) promoteNode(ctx context.Context, name, reason string) (time.Duration, error) {
	begin := time.Now()
	text, err := d.replctl(ctx, "--config", d.nodes[name].ConfigFile, "-o", "json", "promote", name, "--reason", reason)
	took := time.Since(begin)
	if err != nil {
		return took, err
	}
	var out admin.PromoteResult
	if err := json.Unmarshal([]byte(text), &out); err != nil {
		return took, fmt.Errorf("read the result of replctl promote: %w", err)
	}
	if out.Node != name || out.Epoch != d.epoch+1 {
		return took, fmt.Errorf("promoted %s to epoch %d, want %s at %d", out.Node, out.Epoch, name, d.epoch+1)
	}
	d.epoch = out.Epoch
	return took, nil
}

// moveWriters sends the writers to a node and waits for its first acknowledgement.
func (d *demo) moveWriters(ctx context.Context, name string) error {
	d.writers.move(d.nodes[name])
	return waitFor(ctx, 20*time.Second, "a first write acknowledged by "+name, func(context.Context) (bool, error) {
		return d.writers.first.Load() != 0, nil
	})
}

func (d *demo) firstAck() time.Time { return time.Unix(0, d.writers.first.Load()) }

// waitReadOnly waits until n rejects a write with -READONLY. It fails if n acknowledges the write.
func (d *demo) waitReadOnly(ctx context.Context, n *node) (string, error) {
	c := dial(n)
	defer c.Close()
	var text string
	acked := false
	err := waitFor(ctx, 20*time.Second, n.Name+" answers -READONLY", func(ctx context.Context) (bool, error) {
		err := c.Set(ctx, "fence:"+n.Name, "must not be written", 0).Err()
		if err == nil {
			acked = true
			return true, nil
		}
		text = err.Error()
		return strings.HasPrefix(text, "READONLY"), err
	})
	if acked {
		return "", fmt.Errorf("%s took a write although its epoch is over (R2)", n.Name)
	}
	return text, err
}

// waitRejoined waits until n is a streaming standby in the latest epoch and its acks count.
func (d *demo) waitRejoined(ctx context.Context, n *node) error {
	var st admin.NodeStatus
	err := waitFor(ctx, 30*time.Second, n.Name+" follows again", func(ctx context.Context) (bool, error) {
		var err error
		st, err = n.Status(ctx)
		return err == nil && st.Role == admin.RoleStandby && st.Epoch == d.epoch && st.Link == "stream" && st.Voter && st.Lag.Records < 10_000, err
	})
	if err != nil {
		return err
	}
	d.logf("%s moved to epoch %d and automatically rejoined as a standby of %s", n.Name, st.Epoch, sourceName(st.Source))
	return nil
}

func sourceName(s string) string {
	if s == "" {
		return "the active"
	}
	return s
}

// progress prints the write rate once a second. It fails if no write is acknowledged in the given
// duration.
func (d *demo) progress(ctx context.Context, duration time.Duration) error {
	begin := d.writers.acked.Load()
	for end := time.Now().Add(duration); time.Now().Before(end); {
		before := d.writers.acked.Load()
		pause(ctx, time.Second)
		now := d.writers.acked.Load()
		d.logf("%d writes acknowledged, %d/s; outcome unknown: %d", now, now-before, d.writers.unknown.Load())
		if ctx.Err() != nil {
			return ctx.Err()
		}
	}
	if d.writers.acked.Load() == begin {
		return fmt.Errorf("no write was acknowledged for %v", duration)
	}
	return nil
}

// showStatus prints replctl status. Its exit code may be 3 (degraded) while nodes are missing,
// which is not what is checked here.
func (d *demo) showStatus(ctx context.Context, name string) error {
	text, err := d.replctl(ctx, "--config", d.nodes[name].ConfigFile, "status")
	if err != nil && text == "" {
		return err
	}
	d.show(text)
	return nil
}
