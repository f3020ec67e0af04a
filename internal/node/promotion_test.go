package node

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/failover"
	"repld/internal/group/peers"
	"repld/internal/operate/admin"
	"repld/test/support/bubble"
	"repld/test/support/crashmem"
	"repld/wal"
)

// Two nodes are promoted concurrently. Exactly one ends up active, the others follow it, and no
// acked write is lost (R1, R2).
// Faults: H7 (two nodes promoted at once)
func TestPromotedTwice(t *testing.T) { bubble.Test(t, testPromotedTwice) }
func testPromotedTwice(t *testing.T) {
	c := startThreeNodes(t, nil)
	c.nodes["a"].mustSet("acked")
	pairs := [][2]string{{"b", "c"}, {"a", "c"}, {"a", "b"}, {"c", "b"}, {"a", "b"}, {"b", "c"}}
	for round, pair := range pairs {
		var all sync.WaitGroup
		var errs [2]error
		for i, name := range pair {
			all.Go(func() { _, errs[i] = c.nodes[name].promote(admin.PromoteRequest{}) })
		}
		all.Wait()
		if errs[0] != nil && errs[1] != nil {
			c.promote(pair[round%2]) // both aborted, which must not block the next promotion
		}
		var active string
		until(t, func() error {
			var all []string
			for _, n := range c.names {
				if c.nodes[n].active() {
					all = append(all, n)
				}
			}
			if len(all) != 1 {
				return fmt.Errorf("round %d: active: %v, errors %v: %s", round, all, errs, c)
			}
			active = all[0]
			return nil
		})
		c.waitSettled(active)
		if got := c.nodes[active].get("acked"); got != "acked" {
			t.Fatalf("round %d: an acked write is gone: %q", round, got)
		}
		c.nodes[active].mustSet(fmt.Sprint("round ", round))
		c.waitSettled(active)
	}
}

// A candidate crashes after granting itself an epoch that a rival then wins. It automatically
// becomes the rival's standby (R2, R15).
func TestRivalGrantIsReplaced(t *testing.T) { bubble.Test(t, testRivalGrantIsReplaced) }
func testRivalGrantIsReplaced(t *testing.T) {
	c := startThreeNodes(t, nil)
	c.nodes["a"].mustSet("acked")
	c.waitSettled("a")
	own := wal.SyncSet{Version: c.nodes["a"].group.Fence.State().Sync().Version + 1, Members: []string{"a", "c"}, K: 1}
	c.stop("b")
	n := c.open("b") // as it is after a crash between its own grant and its first request
	if err := errors.Join(n.group.Fence.Grant(2, "b", own), n.Close()); err != nil {
		t.Fatal(err)
	}
	c.promote("c")
	if e := c.nodes["c"].fenceEpoch(); e != 2 {
		t.Fatalf("c won epoch %d, not the one that b granted to itself", e)
	}
	c.start("b")
	c.nodes["c"].mustSet("after")
	c.waitSettled("c")
}

// Forced promotions on both sides of a partition get different epochs. When the partition heals,
// the lower one becomes a standby automatically and quarantines the writes that only it had acked
// (R2, R3, R9, R15).
func TestConsentOnBothSides(t *testing.T) { bubble.Test(t, testConsentOnBothSides) }
func testConsentOnBothSides(t *testing.T) {
	c := startThreeNodes(t, nil)
	c.nodes["a"].mustSet("before")
	c.waitSettled("a")
	c.network.partition()
	c.stop("a")
	none := 0
	epochs := map[string]wal.Epoch{}
	for _, n := range []string{"b", "c"} {
		r, err := c.nodes[n].promote(admin.PromoteRequest{Sync: &none, AllowDataLoss: true})
		if err != nil {
			t.Fatalf("promote %s: %v", n, err)
		}
		epochs[n] = r.Epoch
		c.nodes[n].mustSet("on " + n)
	}
	winner, loser := "b", "c"
	if epochs["c"] > epochs["b"] {
		winner, loser = "c", "b"
	}
	if epochs["b"] == epochs["c"] {
		t.Fatalf("both hold epoch %d", epochs["b"])
	}
	c.network.heal()
	c.waitSettled(winner)
	until(t, func() error {
		if w, l := c.nodes[winner].get("on "+winner), c.nodes[loser].get("on "+winner); w == "" || l == "" {
			return fmt.Errorf("what %s acked is not on both: %q %q", winner, w, l)
		}
		return nil
	})
	if got := c.nodes[loser].get("on " + loser); got != "" {
		t.Errorf("%s still shows what the new history does not contain: %q", loser, got)
	}
	if saved := c.nodes[loser].Status(t.Context(), true).Nodes[0].Diverged; saved == 0 {
		t.Errorf("%s saved nothing aside", loser)
	}
	c.start("a")
	c.waitSettled(winner)
	if got := c.nodes["a"].get("before"); got != "before" {
		t.Errorf("a has %q", got)
	}
}

// The fence waits for a needed peer with a slow disk for as long as that peer shows signs of life.
// A survey does not wait for it, and neither waits for a dead peer (R5, R12).
func TestSlowGrant(t *testing.T) { bubble.Test(t, testSlowGrant) }
func testSlowGrant(t *testing.T) {
	c := newCluster(t, 1, nil, "a", "b")
	c.start()
	c.promote("a")
	c.waitSettled("a")
	a := c.nodes["a"]
	ask := func(patient bool, takes time.Duration) failover.Answer {
		t.Helper()
		answers := make(chan []failover.Answer, 1)
		go func() {
			answers <- a.group.Peers.Survey(t.Context(), patient, peers.SurveyOptions{}, func(ctx context.Context, _ string) (failover.Answer, error) {
				select {
				case <-time.After(takes):
					return failover.Answer{Voter: true}, nil
				case <-ctx.Done():
					return failover.Answer{}, context.Cause(ctx)
				}
			})
		}()
		return mustReceive(t, answers, "the end of the questions")[0]
	}
	if got := ask(true, peers.SurveyTimeout*3/2); !got.Reachable || !got.Voter || got.Node != "b" {
		t.Errorf("a slow grant: %+v", got)
	}
	if got := ask(false, waitTimeout); got.Reachable {
		t.Errorf("a survey waited for %+v", got)
	}
	c.stop("b")
	until(t, func() error { // once its session is known to be gone
		if got := ask(true, waitTimeout); got.Reachable || got.Err == "" {
			return fmt.Errorf("a node that is gone: %+v", got)
		}
		return nil
	})
}

// brokenStore is a token store whose CompareAndSet returns err or, if err is nil, blocks until it
// is canceled.
type brokenStore struct {
	failover.Store
	err   error
	asked chan struct{} // capacity 1
}

func (s *brokenStore) CompareAndSet(ctx context.Context, _ uint64, _ failover.Record) (failover.Record, error) {
	s.asked <- struct{}{}
	if s.err != nil {
		return failover.Record{}, s.err
	}
	<-ctx.Done()
	return failover.Record{}, ctx.Err()
}

// After a promotion fails or is aborted at the token, the standby keeps following, whether or not
// the attempt ended its stream.
func TestFailedTokenStep(t *testing.T) { bubble.Test(t, testFailedTokenStep) }
func testFailedTokenStep(t *testing.T) {
	broken := &brokenStore{asked: make(chan struct{}, 1)}
	c := startThreeNodes(t, func(name string, o *Options) {
		if name != "b" {
			return
		}
		if broken.Store == nil {
			fs := vfs.NewMem()
			if err := fs.MkdirAll("token", 0o700); err != nil {
				t.Fatal(err)
			}
			store, err := failover.OpenFileStore(failover.FileStoreOptions{FS: fs, Dir: "token"})
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { _ = store.Close() }) // nothing is written
			broken.Store = store
		}
		o.Token = broken
	})
	b := c.nodes["b"]
	for _, hangs := range []bool{false, true} {
		broken.err = errors.New("the store is not there")
		if hangs {
			broken.err = nil
		}
		done := make(chan error, 1)
		go func() {
			_, err := b.promote(admin.PromoteRequest{})
			done <- err
		}()
		mustReceive(t, broken.asked, "the step to the token")
		if hangs {
			if err := b.group.Runner.Demote(t.Context(), "breaks the promotion off"); err != nil {
				t.Fatal(err)
			}
		}
		if err := mustReceive(t, done, "the end of the promotion"); err == nil {
			t.Fatal("b was promoted without the token")
		}
		c.nodes["a"].mustSet(fmt.Sprint("after ", hangs))
		c.waitSettled("a")
		if e := b.fenceEpoch(); e != 1 {
			t.Fatalf("b is at epoch %d", e)
		}
	}
}

// After all machines lose power, or all processes are killed, the cluster recovers without consent
// and has every acked write (R1, R5, R8).
func TestAllKilled(t *testing.T) { bubble.Test(t, testAllKilled) }
func testAllKilled(t *testing.T) {
	c := newCluster(t, 1, nil, "a", "b", "c")
	disks := map[string]*crashmem.FS{}
	for _, n := range c.names {
		disks[n] = crashmem.New()
		c.disks[n] = disks[n]
	}
	c.start()
	c.promote("a")
	c.waitSettled("a")
	var keys []string
	for i := range 50 {
		keys = append(keys, fmt.Sprint("key ", i))
	}
	c.nodes["a"].mustSet(keys...)
	left := map[string]map[string]*crashmem.FS{}
	for how, percent := range map[string]int{"power cut": 0, "torn": 50, "killed": 100} {
		left[how] = map[string]*crashmem.FS{}
		for i, n := range c.names {
			left[how][n] = disks[n].CrashClone(crash(percent, uint64(i)))
		}
	}
	for _, n := range c.names {
		c.stop(n)
	}
	for how, active := range map[string]string{"power cut": "a", "torn": "b", "killed": "c"} {
		again := newCluster(t, 1, nil, c.names...)
		for n, fs := range left[how] {
			again.disks[n] = fs
		}
		again.start()
		again.promote(active)
		again.waitSettled(active)
		for _, k := range keys {
			if got := again.nodes[active].get(k); got != k {
				t.Fatalf("%s: acked %q, found %q", how, k, got)
			}
		}
		again.nodes[active].mustSet("after")
	}
}
