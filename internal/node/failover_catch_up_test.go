package node

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/failover"
	"repld/internal/operate/admin"
	"repld/internal/operate/health"
	"repld/test/support/bubble"
	"repld/test/support/faultfs"
	"repld/wal"
)

// slowSeedRate makes the state of 1 MiB take 26 s, which is longer than any stage may be idle.
const slowSeedRate = 40 << 10

// seededTrio is a cluster of three data nodes, in which one standby is being sent a snapshot.
type seededTrio struct {
	*cluster
	active, current, stale string
}

// newSeededTrio stops a standby until the log has passed it, and starts it again on the disk that
// replace returns. It returns once that node receives its snapshot. Only the others have the key
// "acked". Without automatic failover, each node has its own token.
func newSeededTrio(t *testing.T, automatic bool, replace func(vfs.FS) vfs.FS) seededTrio {
	t.Helper()
	c := seededTrio{cluster: newCluster(t, 1, func(name string, o *Options) {
		useDefaultHeartbeats(o)
		withSmallLog(seedLogBudget)(name, o)
		o.Limits.BulkRate, o.WAL.TrimEvery = slowSeedRate, 500*time.Millisecond
		if automatic {
			onRaft(o)
			useElections(o, 5*time.Second)
		}
	}, "a", "b", "c")}
	c.start()
	if !automatic {
		c.promote("a")
	}
	c.active = c.waitElected(0)
	c.waitSettled(c.active)
	c.stale, c.current = c.others(c.active)[0], c.others(c.active)[1]
	end := c.nodes[c.stale].logEnd().LSN
	c.stop(c.stale)
	a := c.nodes[c.active]
	until(t, func() error { return a.set("acked", "acked") })
	a.fill(1 << 20)
	for _, name := range []string{c.active, c.current} {
		c.nodes[name].flushUntilTrimmed(end)
	}
	c.disks[c.stale] = replace(c.disks[c.stale])
	c.start(c.stale)
	until(t, func() error {
		if c.nodes[c.stale].group.Receiver.Status().Seeding == nil {
			return errors.New("no snapshot is being received")
		}
		return nil
	})
	return c
}

func sameDisk(fs vfs.FS) vfs.FS { return fs }

// loseActive stops the active without a switchover.
func (c seededTrio) loseActive() {
	c.network.isolate(c.active, c.current, c.stale)
	c.stop(c.active)
}

// awaitStatus returns the first status of the current standby that satisfies holds.
func (c seededTrio) awaitStatus(holds func(admin.ClusterStatus) bool) (s admin.ClusterStatus) {
	c.t.Helper()
	until(c.t, func() error {
		if s = c.nodes[c.current].Status(c.t.Context(), false); !holds(s) {
			<-time.After(200 * time.Millisecond)
			return fmt.Errorf("alarms %q, remedies %q", s.Alarms, s.Remedies)
		}
		return nil
	})
	return s
}

// awaitRemedy waits until the last remedy of the status ends with command.
func (c seededTrio) awaitRemedy(command string) admin.ClusterStatus {
	c.t.Helper()
	return c.awaitStatus(func(s admin.ClusterStatus) bool {
		return len(s.Remedies) > 0 && strings.HasSuffix(s.Remedies[len(s.Remedies)-1], command)
	})
}

// awaitTwoCopies waits until the current standby is active, and its writes need the other one.
func (c seededTrio) awaitTwoCopies() {
	c.t.Helper()
	c.awaitStatus(func(admin.ClusterStatus) bool {
		seed := c.nodes[c.stale].group.Receiver.Status().Seeding
		return seed == nil || seed.Done > seed.Total/2
	})
	c.awaitStatus(func(s admin.ClusterStatus) bool { return s.Active == c.current && s.Sync.K == 1 })
	active, standby := c.nodes[c.current], c.nodes[c.stale]
	until(c.t, func() error { return active.set("later", "later") })
	if standby.logEnd() != active.logEnd() || active.get("acked") != "acked" {
		c.t.Errorf("a write is not on both nodes: %s", c)
	}
}

// R30, R35, R41: a failover waits for the only standby that is left for as long as its snapshot
// takes. The status says so beforehand (R18) and meanwhile.
func TestFailoverWaitsForSeeding(t *testing.T) { bubble.Test(t, testFailoverWaitsForSeeding) }
func testFailoverWaitsForSeeding(t *testing.T) {
	c := newSeededTrio(t, true, sameDisk)
	s := c.awaitStatus(func(s admin.ClusterStatus) bool { return slices.Equal(s.TakeOver.Awaits, []string{c.stale}) })
	if v := health.Judge(s); v.Condition != health.SlowFailover || s.TakeOver.Successors[0] != c.current {
		t.Errorf("the verdict is %q, and the successors are %v", v.Sentence, s.TakeOver.Successors)
	}
	for _, n := range s.Nodes {
		if n.Lag.Bytes > 2<<20 {
			t.Errorf("%s lags by %d bytes of 1 MiB", n.Node, n.Lag.Bytes)
		}
	}
	began := time.Now()
	c.loseActive()
	waiting := c.awaitRemedy("replctl promote " + c.current + " --sync 0")
	if !strings.HasPrefix(waiting.Remedies[0], "wait until "+c.stale+" has caught up") {
		t.Errorf("the remedies are %q", waiting.Remedies)
	}
	c.awaitTwoCopies()
	if took := time.Since(began); took < 20*time.Second {
		t.Errorf("the snapshot took only %s, so no stage had to be extended", took)
	}
	if epoch := c.nodes[c.current].fenceEpoch(); epoch != s.Epoch+1 {
		t.Errorf("the failover from epoch %d ended in epoch %d", s.Epoch, epoch)
	}
	if n := c.nodes[c.stale].snapshotsInstalled(); n != 1 {
		t.Errorf("%d snapshots were installed", n)
	}
}

// R30, R41: the promotion that the status prints ends the wait, and the second copy returns later.
func TestOperatorEndsWaitForSeeding(t *testing.T) {
	bubble.Run(t, "after an election", func(t *testing.T) { testOperatorEndsWaitForSeeding(t, true) })
	bubble.Run(t, "with a token on each node", func(t *testing.T) { testOperatorEndsWaitForSeeding(t, false) })
}
func testOperatorEndsWaitForSeeding(t *testing.T, automatic bool) {
	c := newSeededTrio(t, automatic, sameDisk)
	c.loseActive()
	m := c.nodes[c.current]
	if !automatic {
		// The second promotion ends this one.
		go func() { _, _ = m.group.Runner.Promote(t.Context(), failover.PromoteOptions{Reason: "test"}, nil) }()
	}
	c.awaitStatus(func(admin.ClusterStatus) bool { return m.group.Runner.CatchingUp() })
	c.awaitRemedy("replctl promote " + c.current + " --sync 0")
	began := time.Now()
	_, err := m.promote(admin.PromoteRequest{Sync: new(0)})
	requireNoError(t, err)
	m.mustSet("at once")
	if took := time.Since(began); took > 3*time.Second {
		t.Errorf("the first write took %s", took)
	}
	c.awaitTwoCopies()
}

// R35: a candidate that needs a snapshot itself gets it in one promotion.
func TestFastForwardWaitsForSnapshot(t *testing.T) { bubble.Test(t, testFastForwardWaitsForSnapshot) }
func testFastForwardWaitsForSnapshot(t *testing.T) {
	c := newSeededTrio(t, false, sameDisk)
	c.loseActive()
	s := c.awaitRemedy("replctl promote " + c.current + " --sync 0")
	if want := "replctl promote " + c.current; !strings.HasSuffix(s.Remedies[len(s.Remedies)-2], want) {
		t.Errorf("the remedies %q lack %q, which keeps two copies", s.Remedies, want)
	}
	began := time.Now()
	_, err := c.nodes[c.stale].group.Runner.Promote(t.Context(), failover.PromoteOptions{Reason: "test"}, nil)
	requireNoError(t, err)
	if took := time.Since(began); took < 20*time.Second || c.nodes[c.stale].get("acked") != "acked" {
		t.Errorf("after %s, the new active has %q", took, c.nodes[c.stale].get("acked"))
	}
}

// R12, R35: a promotion ends if the copy that it waits for stops, or keeps failing.
func TestPromotionEndsIfSeedingStalls(t *testing.T) {
	for name, fault := range map[string]func(release <-chan struct{}) faultfs.Fault{
		"the disk hangs": func(release <-chan struct{}) faultfs.Fault { return faultfs.Stuck(nil, release) },
		"the disk fails": func(<-chan struct{}) faultfs.Fault { return faultfs.Fail(errors.New("bad sector")) },
	} {
		bubble.Run(t, name, func(t *testing.T) {
			var disk *faultfs.FS
			c := newSeededTrio(t, false, func(fs vfs.FS) vfs.FS {
				disk = faultfs.New(fs, 1)
				return disk
			})
			release := make(chan struct{})
			defer close(release)
			c.loseActive()
			c.awaitRemedy("--sync 0")
			time.AfterFunc(10*time.Second, func() {
				disk.Add(faultfs.Rule{Ops: []faultfs.Kind{faultfs.OpWrite}, Path: "incoming/*", Fault: fault(release)})
			})
			began := time.Now()
			_, err := c.nodes[c.current].group.Runner.Promote(t.Context(), failover.PromoteOptions{Reason: "test"}, nil)
			if took := time.Since(began); !errors.Is(err, failover.ErrTimeout) || took < 18*time.Second || took > time.Minute {
				t.Errorf("after %s: %v", took, err)
			}
		})
	}
}

// R30: the active is lost while a new disk is seeded, which does not vote yet. The promotion that
// the status prints must serve for good, and one without consent must not start.
func TestPrintedPromotionBesideNewDiskServes(t *testing.T) {
	bubble.Test(t, testPrintedPromotionBesideNewDiskServes)
}
func testPrintedPromotionBesideNewDiskServes(t *testing.T) {
	c := newSeededTrio(t, true, func(vfs.FS) vfs.FS { return vfs.NewMem() })
	c.awaitStatus(func(admin.ClusterStatus) bool { return c.nodes[c.stale].nodeStatus().Token.Started })
	c.loseActive()
	c.awaitRemedy("replctl promote " + c.current + " --sync 0 --allow-data-loss")
	m := c.nodes[c.current]
	if _, err := m.promote(admin.PromoteRequest{Sync: new(0)}); admin.CodeOf(err) != admin.CodeRefused {
		t.Fatalf("without consent: %v", err)
	}
	c.promoteLastCopy()
}

// promoteLastCopy promotes the only node with data. It must serve in one epoch until the lost node
// is back, and the cluster is healthy.
func (c seededTrio) promoteLastCopy() {
	c.t.Helper()
	m := c.nodes[c.current]
	r, err := m.promote(admin.PromoteRequest{Sync: new(0), AllowDataLoss: true})
	requireNoError(c.t, err)
	m.mustSet("at once")
	c.awaitTwoCopies()
	for _, name := range []string{c.current, c.stale} {
		if err := c.nodes[name].group.Maintenance.SetByOperator(false, ""); admin.CodeOf(err) != admin.CodeRefused {
			c.t.Errorf("resuming failover on %s without a majority: %v", name, err)
		}
	}
	c.network.heal()
	c.start(c.active)
	s := c.awaitStatus(func(s admin.ClusterStatus) bool { return health.Judge(s).Condition == health.Healthy })
	if s.Epoch != r.Epoch {
		c.t.Errorf("it was promoted in epoch %d, and the cluster is now in %d", r.Epoch, s.Epoch)
	}
}

// R30: the same if the new disk appears only after the active is lost, so that the token has no
// majority either.
func TestPrintedPromotionBesideVotelessNodeServes(t *testing.T) {
	bubble.Test(t, testPrintedPromotionBesideVotelessNodeServes)
}
func testPrintedPromotionBesideVotelessNodeServes(t *testing.T) {
	c := newSeededTrio(t, true, sameDisk)
	c.loseActive()
	c.stop(c.stale)
	c.disks[c.stale] = vfs.NewMem()
	c.start(c.stale)
	m := c.nodes[c.current]
	until(t, func() error {
		_, err := m.promote(admin.PromoteRequest{})
		if text := fmt.Sprint(err); !strings.Contains(text, "has no vote yet") || !strings.Contains(text, "--sync 0 --allow-data-loss") {
			return fmt.Errorf("without consent: %w", err)
		}
		return nil
	})
	c.promoteLastCopy()
}

// flushUntilTrimmed flushes the state, and waits until the log starts after lsn.
func (m *testNode) flushUntilTrimmed(lsn wal.LSN) {
	m.t.Helper()
	until(m.t, func() error {
		state, err := m.group.State.Acquire()
		requireNoError(m.t, err)
		defer m.group.State.Release()
		if err := state.Flush(); err != nil || m.logStart().LSN <= lsn {
			return fmt.Errorf("the log of %s starts at %s: %w", m.o.Name, m.logStart(), err)
		}
		return nil
	})
}

// R30, R41: a rollback waits until a standby has been rebuilt. It completes without its caller, and
// the promotion that the status prints ends the wait.
func TestOperatorEndsWaitOfRollback(t *testing.T) { bubble.Test(t, testOperatorEndsWaitOfRollback) }
func testOperatorEndsWaitOfRollback(t *testing.T) {
	c := seededTrio{current: "c", cluster: newCluster(t, 1, func(name string, o *Options) {
		onRaft(o)
		useDefaultHeartbeats(o)
		o.Limits.BulkRate = slowSeedRate
	}, "a", "b", "c")}
	c.start()
	c.promote("a")
	a, m := c.nodes["a"], c.nodes["c"]
	a.fill(1 << 20)
	a.mustSet("kept")
	c.waitSettled("a")
	requireNoError(t, m.group.Hold.Begin("test"))
	rollback := admin.PromoteRequest{ToLSN: a.logEnd().LSN, AcceptCut: true}
	a.mustSet("mistake")
	c.waitSettled("a")

	ctx, leave := context.WithCancel(t.Context())
	go func() { _, _ = m.Promote(ctx, rollback) }() // its caller leaves
	c.awaitRemedy("replctl promote c --sync 0")
	leave()
	rollback.Sync = new(0)
	if _, err := m.promote(rollback); err == nil || !strings.Contains(err.Error(), "run replctl promote c --sync 0") {
		t.Fatalf("a second rollback: %v", err)
	}
	_, err := m.promote(admin.PromoteRequest{Sync: new(0)})
	requireNoError(t, err)
	m.mustSet("at once")
	if m.get("kept") == "" || m.get("mistake") != "" || m.group.Self.IsOnHold() {
		t.Errorf("the rollback is incomplete: %s", c)
	}
}
