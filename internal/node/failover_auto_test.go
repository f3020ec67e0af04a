package node

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/failover"
	"repld/internal/group"
	"repld/internal/operate/admin"
	"repld/test/support/bubble"
)

// newAutoCluster returns a cluster of a, b and c with automatic failover, on a simulated network.
func newAutoCluster(t *testing.T, tune func(name string, o *Options)) (*cluster, *lan) {
	t.Helper()
	f := newLAN()
	return newAutoClusterOn(t, f, tune, "a", "b", "c"), f
}

// newAutoClusterOn is like newAutoCluster, for given nodes on a network that may have others.
func newAutoClusterOn(t *testing.T, f *lan, tune func(name string, o *Options), names ...string) *cluster {
	t.Helper()
	disk := vfs.NewMem()
	if err := disk.MkdirAll("token", 0o700); err != nil {
		t.Fatal(err)
	}
	return newCluster(t, 1, func(name string, o *Options) {
		store, err := failover.OpenFileStore(failover.FileStoreOptions{FS: disk, Dir: "token", Shared: true})
		if err != nil {
			t.Fatal(err)
		}
		o.Token = store
		o.Listen, o.Dial = f.listen(name), f.dialer(name)
		useElections(o, 30*time.Second)
		if tune != nil {
			tune(name, o)
		}
	}, names...)
}

// waitElected waits until a running node other than those in not is active in a later epoch.
func (c *cluster) waitElected(epoch uint64, not ...string) (name string) {
	c.t.Helper()
	until(c.t, func() error {
		for _, n := range c.names {
			m := c.nodes[n]
			if m == nil || contains(not, n) {
				continue
			}
			if g := m.group; g.Active() && uint64(g.Fence.Epoch()) > epoch {
				name = n
				return nil
			}
		}
		return fmt.Errorf("no node is active above epoch %d: %s", epoch, c)
	})
	return name
}

func contains(list []string, s string) bool {
	for _, x := range list {
		if x == s {
			return true
		}
	}
	return false
}

func (c *cluster) others(name string) (out []string) {
	for _, n := range c.names {
		if n != name {
			out = append(out, n)
		}
	}
	return out
}

func (m *testNode) epoch() uint64 { return uint64(m.fenceEpoch()) }

// view reads a key as a client would, with the lease.
func (m *testNode) view(key string) (string, error) {
	b := group.NewBackend(m.group)
	v, err := b.View(time.Now())
	if err != nil {
		return "", err
	}
	defer v.Close()
	e, _, err := v.Get([]byte(key))
	return string(e.Value), err
}

// A silently isolated active is replaced automatically. Once the new active has acked a write, the
// old one serves no reads (R2, R14). It steps down, and rejoins automatically when the partition
// heals (R15).
//
// Faults: W1, W8 (the active is isolated silently: takeover, no stale read, rejoin)
func TestIsolatedActive(t *testing.T) { bubble.Test(t, testIsolatedActive) }
func testIsolatedActive(t *testing.T) {
	c, f := newAutoCluster(t, func(_ string, o *Options) { o.Failover.StepDown = time.Second; o.StandbyReads = false })
	c.start()
	old := c.waitElected(0)
	a := c.nodes[old]
	c.waitSettled(old)
	a.mustSet("x")
	epoch := a.epoch()

	var acked atomic.Bool // the new active has acked a write
	stale := make(chan error, 1)
	stop := make(chan struct{})
	go func() {
		defer close(stale)
		for reads := 0; ; reads++ {
			select {
			case <-stop:
				return
			case <-time.After(time.Millisecond):
			}
			after := acked.Load()
			v, err := a.view("x")
			if err == nil && after && v == "x" {
				stale <- fmt.Errorf("read %d of the old active gave the old value after the new one had acked another", reads)
				return
			}
			if err != nil && !strings.HasPrefix(err.Error(), "MASTERDOWN") {
				stale <- err
				return
			}
		}
	}()
	f.isolate(old, c.others(old)...)
	next := c.waitElected(epoch, old)
	if got := c.nodes[next].epoch(); got != epoch+1 {
		t.Errorf("it took %d epochs", got-epoch)
	}
	until(t, func() error { return c.nodes[next].set("x", "new") })
	acked.Store(true)
	until(t, func() error {
		if a.active() {
			return errors.New("the isolated active does not step down")
		}
		return nil
	})
	f.heal()
	c.waitSettled(next)
	close(stop)
	if err := <-stale; err != nil {
		t.Fatal(err)
	}
}

// A requested stop switches over first, so the cluster need not wait for a timeout.
func TestStopHandsOver(t *testing.T) { bubble.Test(t, testStopHandsOver) }
func testStopHandsOver(t *testing.T) {
	c, _ := newAutoCluster(t, nil)
	c.start()
	active := c.waitElected(0)
	c.waitSettled(active)
	c.nodes[active].mustSet("k")
	epoch := c.nodes[active].epoch()
	c.stop(active)
	next := c.waitElected(epoch)
	rec, err := c.nodes[next].group.Token.Load(t.Context())
	if err != nil || c.nodes[next].epoch() != epoch+1 || !strings.Contains(rec.Reason, "switchover") {
		t.Fatalf("%s took over in epoch %d after %d: %q, %v", next, c.nodes[next].epoch(), epoch, rec.Reason, err)
	}
	if got := c.nodes[next].get("k"); got != "k" {
		t.Fatalf("k is %q", got)
	}
}

// While failover is paused, no node takes over. The pause survives a restart and reaches a node
// that was down. Resuming elects an active.
func TestPauseAndResume(t *testing.T) { bubble.Test(t, testPauseAndResume) }
func testPauseAndResume(t *testing.T) {
	var again atomic.Bool // a restarted node would take over immediately
	c, _ := newAutoCluster(t, func(_ string, o *Options) {
		if again.Load() {
			o.Failover.Startup = time.Millisecond
		}
	})
	c.start()
	active := c.waitElected(0)
	c.waitSettled(active)
	again.Store(true)
	away := c.others(active)[1]
	c.stop(away)
	pause := func(n string, resume bool) admin.PauseFailoverResult {
		t.Helper()
		r, err := admin.PauseFailover.Run(t.Context(), c.nodes[n].group.API(), admin.PauseFailoverRequest{Resume: resume, Reason: "test"}, nil)
		if err != nil {
			t.Fatal(err)
		}
		return r
	}
	r := pause(active, false)
	if r.Paused == nil || len(r.Confirmed) != 2 || len(r.Unconfirmed) != 1 || r.Unconfirmed[0] != away {
		t.Fatalf("pause with one node away: %+v", r)
	}
	epoch := c.nodes[active].epoch()
	c.start(away)
	until(t, func() error {
		if c.nodes[away].group.Maintenance.Status() == nil {
			return errors.New("the node that was away does not know of the pause")
		}
		return nil
	})
	c.stop(active) // no switchover while paused
	other := c.others(active)[0]
	c.stop(other)
	c.start(other)
	until(t, func() error {
		g := c.nodes[other].group
		if g.Maintenance.Status() == nil {
			t.Fatal("a restart forgot the pause")
		}
		if !contains(g.Voter.Suspects(), active) {
			return errors.New("the active is not missed yet")
		}
		return nil
	})
	if g := c.nodes[away].group; g.Active() || c.nodes[other].active() || c.nodes[away].epoch() != epoch {
		t.Fatalf("a node took over during maintenance: %s", c)
	}
	pause(other, true)
	c.waitElected(epoch)
}

// An operator may promote a node long before the isolated old active's lease expires. Clients are
// admitted only after it has expired (R14).
func TestPromotionOutlastsTheOldLease(t *testing.T) { bubble.Test(t, testPromotionOutlastsTheOldLease) }
func testPromotionOutlastsTheOldLease(t *testing.T) {
	f := newLAN()
	c := newCluster(t, 1, func(name string, o *Options) {
		o.Listen, o.Dial = f.listen(name), f.dialer(name)
		useManualFailover(o, 4*time.Second)
	}, "a", "b", "c")
	c.start()
	c.promote("a")
	c.waitSettled("a")
	a := c.nodes["a"]
	a.mustSet("x")
	// c renews the lease during the survey. Otherwise the timeouts of the promotion outlast it.
	f.isolate("a", "b")
	time.AfterFunc(1500*time.Millisecond, func() { f.isolate("a", "c") })
	c.promote("b")
	if a.group.Lease.Live() {
		t.Fatal("b serves while a may still answer reads")
	}
}

// In manual mode, an active that loses its only synchronous standby cannot know whether that
// standby was promoted, and rejects reads until it returns (R14). With reads: local it serves them.
func TestLeaseInManualMode(t *testing.T) {
	for _, local := range []bool{false, true} {
		bubble.Run(t, fmt.Sprintf("local=%t", local), func(t *testing.T) {
			c := newCluster(t, 1, func(_ string, o *Options) { o.Reads = readsOf(local) }, "a", "b")
			c.start()
			c.promote("a")
			c.waitSettled("a")
			a := c.nodes["a"]
			a.mustSet("k")
			until(t, func() error { _, err := a.view("k"); return err })
			c.stop("b")
			if local {
				if v, err := a.view("k"); err != nil || v != "k" {
					t.Fatalf("%q, %v", v, err)
				}
				return
			}
			until(t, func() error {
				if _, err := a.view("k"); err == nil || !strings.HasPrefix(err.Error(), "MASTERDOWN") {
					return fmt.Errorf("read without a lease: %v", err)
				}
				return nil
			})
			c.start("b")
			until(t, func() error { _, err := a.view("k"); return err })
		})
	}
}

// A standby that freezes during a switchover blocks writes only until it is suspected. The active
// then resumes them.
//
// Faults: P3 (the target of a switchover stalls between drain and promotion)
func TestSwitchoverRollsBack(t *testing.T) { bubble.Test(t, testSwitchoverRollsBack) }
func testSwitchoverRollsBack(t *testing.T) {
	c, f := newAutoCluster(t, nil)
	c.start()
	active := c.waitElected(0)
	c.waitSettled(active)
	epoch := c.nodes[active].epoch()
	to := c.others(active)[0]
	other := c.others(active)[1]
	f.isolate(to, active, other)
	ctx, cancel := context.WithTimeout(t.Context(), waitTimeout)
	defer cancel()
	if _, err := c.nodes[active].group.Runner.Switchover(ctx, to, "test", nil); err == nil {
		t.Fatal("a switchover to a node that is cut off succeeded")
	}
	c.nodes[active].mustSet("goes on")
	if _, err := c.nodes[active].group.Handover.Run(ctx, to, "test", nil); err == nil {
		t.Fatal("a node that is cut off has prepared to take over")
	}
	c.nodes[active].mustSet("was not paused")
	if got := c.nodes[active].epoch(); got != epoch {
		t.Fatalf("epoch %d after %d", got, epoch)
	}
	f.heal()
	c.waitSettled(active)
}

// TestFailoverOptions checks that invalid options are rejected with a reason.
func TestFailoverOptions(t *testing.T) { bubble.Test(t, testFailoverOptions) }
func testFailoverOptions(t *testing.T) {
	for want, change := range map[string]func(o *Options){
		"token store":              func(o *Options) { o.Token = nil },
		"not a data node":          func(o *Options) { o.Failover.Preferred = "z" },
		"lease 100ms":              func(o *Options) { o.Failover.Lease = 100 * time.Millisecond },
		"longer than the suspect":  func(o *Options) { o.Failover.Lease = time.Hour },
		"suspect timeout 120ms is": func(o *Options) { o.Heartbeat.Suspect = 120 * time.Millisecond },
	} {
		c, _ := newAutoCluster(t, nil)
		o := c.options("a")
		change(&o)
		o.Complete()
		if err := o.Validate(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("want %q, got %v", want, err)
		}
	}
}
