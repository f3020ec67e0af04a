package node

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/failover"
	"repld/internal/operate/admin"
	"repld/test/support/bubble"
	"repld/test/support/groupopts"
	"repld/test/support/testenv"
)

const defaultGroupDir = "data/groups/default"

func (m *testNode) historyID() string { return m.members.Get().HistoryID() }

// oneHistory waits until all running nodes have the same final id, and returns it.
func (c *cluster) oneHistory() (id string) {
	c.t.Helper()
	until(c.t, func() error {
		ids := map[string]bool{}
		for _, m := range c.nodes {
			id = m.historyID()
			ids[id] = true
		}
		if len(ids) != 1 || id == "" {
			return fmt.Errorf("history ids: %v", ids)
		}
		return nil
	})
	return id
}

// startAlone starts a node without peers in its configuration.
func (c *cluster) startAlone(name string) *testNode {
	tune := c.tune
	defer func() { c.tune = tune }()
	c.tune = func(name string, o *Options) {
		tune(name, o)
		o.Peers, o.Listen, o.Sync.K = nil, nil, 0
	}
	c.start(name)
	return c.nodes[name]
}

// runAlone runs a single node for one epoch per key.
func (c *cluster) runAlone(name string, keys ...string) {
	for _, key := range keys {
		c.startAlone(name).mustSet(key)
		c.stop(name)
	}
}

// asReleased stops a node and gives its directory the id that an earlier release left there.
func (c *cluster) asReleased(name string, id failover.ClusterID) {
	c.t.Helper()
	c.stop(name)
	m, err := failover.ReadMembers(c.disks[name], defaultGroupDir)
	if err != nil {
		c.t.Fatal(err)
	}
	if m.Cluster = id; id.ID == "" {
		m = &failover.Members{}
	}
	if err := failover.WriteMembers(c.disks[name], defaultGroupDir, m); err != nil {
		c.t.Fatal(err)
	}
}

func (m *testNode) mustPromote(req admin.PromoteRequest) (r admin.PromoteResult) {
	m.t.Helper()
	until(m.t, func() (err error) {
		r, err = m.promote(req)
		return err
	})
	return r
}

func (m *testNode) refusesPromotion(words string) {
	m.t.Helper()
	_, err := m.promote(admin.PromoteRequest{Sync: new(0)})
	if err == nil || !strings.Contains(err.Error(), words) {
		m.t.Fatalf("promote %s: %v, want a refusal with %q", m.o.Name, err, words)
	}
}

func (m *testNode) mustHave(key string) {
	m.t.Helper()
	if m.get(key) != key {
		m.t.Fatalf("%s lacks %q", m.o.Name, key)
	}
}

// tokenFolder gives each node that starts the shared folder *folder, or a private store if nil.
func tokenFolder(t *testing.T, folder **vfs.MemFS) func(string, *Options) {
	return func(_ string, o *Options) {
		if *folder == nil {
			return
		}
		store, err := failover.OpenFileStore(failover.FileStoreOptions{FS: *folder, Dir: "/", Shared: true})
		if err != nil {
			t.Fatal(err)
		}
		o.Token, o.CloseToken = store, store.Close
	}
}

func runningPair(t *testing.T, tune func(string, *Options)) *cluster {
	c := newCluster(t, 1, tune, "a", "b")
	c.start()
	c.promote("a")
	c.nodes["a"].mustSet("kept")
	c.waitSettled("a")
	c.oneHistory()
	return c
}

// R20, R23: the legitimate ways in which a history begins, grows and shrinks.
func TestHistoryPaths(t *testing.T) {
	testenv.Long(t)
	bubble.Run(t, "interrupted first election", func(t *testing.T) {
		c := newCluster(t, 1, nil, "a", "b")
		c.start("a")
		a := c.nodes["a"]
		if err := a.group.Fence.Observe(1, "a", a.group.Fence.State().Sync()); err != nil {
			t.Fatal(err)
		}
		c.asReleased("a", failover.ClusterID{ID: "UNUSED", Drawn: 1})
		c.start()
		c.promote("b")
		if c.oneHistory() == "UNUSED" {
			t.Error("the id of the interrupted election is in use")
		}
	})
	bubble.Run(t, "bootstrap beside a witness", func(t *testing.T) {
		folder := vfs.NewMem()
		c := newWitnessCluster(t, 1, tokenFolder(t, &folder), "a", "b")
		w, _ := c.witness(vfs.NewMem())
		c.start("a", "b")
		c.promote("a")
		old := c.oneHistory()
		time.Sleep(time.Second)
		for _, name := range []string{"a", "b"} {
			c.stop(name)
			c.disks[name] = vfs.NewMem()
		}
		c.start("a", "b")
		time.Sleep(time.Second)
		c.nodes["a"].refusesPromotion(old)
		if r := c.nodes["a"].mustPromote(admin.PromoteRequest{Bootstrap: true}); r.LossSummary == "" {
			t.Error("the promotion reports no loss")
		}
		time.Sleep(time.Second)
		if id := c.oneHistory(); id == old || w.members.Get().HistoryID() != id {
			t.Errorf("history %s after %s, the witness has %s", id, old, w.members.Get().HistoryID())
		}
	})
	bubble.Run(t, "single node grows", func(t *testing.T) {
		c := newCluster(t, 1, nil, "a", "b", "c")
		c.runAlone("a", "kept")
		c.start("a", "b")
		id := c.nodes["a"].historyID()
		c.nodes["a"].refusesPromotion("start every data node")
		if c.nodes["b"].historyID() != "" {
			t.Error("b adopts a history before c has answered")
		}
		c.start("c")
		c.promote("a")
		c.waitSettled("a")
		c.nodes["c"].mustHave("kept")
		if got := c.oneHistory(); got != id {
			t.Errorf("history %s, want %s", got, id)
		}
	})
	bubble.Run(t, "node remove down to one", func(t *testing.T) {
		folder := vfs.NewMem()
		c := runningPair(t, tokenFolder(t, &folder))
		if _, err := c.nodes["a"].remove("b", true); err != nil {
			t.Fatal(err)
		}
		_ = mustReceive(t, c.detach("b").ended, "the end of the removed node")
		c.stop("a")
		c.start("a")
		c.nodes["a"].mustSet("alone")
		c.nodes["a"].mustHave("kept")
	})
	bubble.Run(t, "pair shrinks and grows by editing peers", func(t *testing.T) {
		c := runningPair(t, nil)
		c.stop("a")
		c.stop("b")
		b := c.startAlone("b")
		b.waitForAlarmText("replctl promote b")
		b.mustPromote(admin.PromoteRequest{})
		c.stop("b")
		c.runAlone("b", "alone")
		c.start()
		c.promote("b")
		c.waitSettled("b")
		c.nodes["a"].mustHave("alone")
	})
	bubble.Run(t, "last survivor", func(t *testing.T) {
		c := startThreeNodes(t, func(_ string, o *Options) { onRaft(o) })
		id := c.oneHistory()
		c.stop("a")
		c.stop("b")
		c.nodes["c"].mustPromote(admin.PromoteRequest{Sync: new(0), AllowDataLoss: true})
		c.start("a", "b")
		c.waitSettled("c")
		if got := c.oneHistory(); got != id {
			t.Errorf("history %s, want %s", got, id)
		}
	})
	for name, ids := range map[string][2]string{"provisional ids": {"X", "Y"}, "no ids": {}} {
		bubble.Run(t, "upgrade with "+name, func(t *testing.T) {
			c := runningPair(t, nil)
			c.asReleased("a", failover.ClusterID{ID: ids[0]})
			c.asReleased("b", failover.ClusterID{ID: ids[1]})
			c.start()
			c.promote("b")
			c.oneHistory()
			c.nodes["b"].mustHave("kept")
		})
	}
}

// R23: a directory with a higher epoch from elsewhere does not disturb a cluster or its witness.
func TestHistoryOfAnotherDirectory(t *testing.T) {
	testenv.Long(t)
	for _, kind := range []string{"old copy", "foreign", "foreign without id"} {
		bubble.Run(t, kind, func(t *testing.T) {
			c := newWitnessCluster(t, 0, nil, "a", "b")
			c.runAlone("b", "first")
			old := c.copyOfDisk("b")
			c.witness(vfs.NewMem())
			c.start("a", "b")
			c.promote("b")
			c.waitSettled("b")
			c.promote("a")
			a := c.nodes["a"]
			epoch := a.epoch()
			c.stop("b")
			if c.disks["b"] = old; kind != "old copy" {
				c.disks["b"] = vfs.NewMem()
			}
			c.runAlone("b", "1", "2", "3", "4", "5")
			if kind == "foreign without id" {
				c.asReleased("b", failover.ClusterID{})
			}
			c.start("b")
			a.waitForAlarmText("mv DIR DIR.old")
			c.nodes["b"].waitForAlarmText(a.historyID())
			time.Sleep(3 * time.Second)
			if !a.group.Active() || a.epoch() != epoch {
				t.Fatalf("a was deposed: %s", c)
			}
		})
	}
}

// R23: a node keeps committed records that a higher epoch lacks, and no promotion hides the loss.
func TestHistoryKeepsCommittedRecords(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := runningPair(t, nil)
		c.stop("b")
		old := c.copyOfDisk("b")
		c.start("b")
		c.nodes["a"].mustSet("committed")
		c.stop("a")
		c.stop("b")
		c.disks["b"] = old
		c.start("b")
		c.nodes["b"].mustPromote(admin.PromoteRequest{Sync: new(0)})
		c.start("a")
		c.nodes["a"].waitForAlarmText("data loss was not allowed")
		c.nodes["a"].mustHave("committed")
		if plan := c.nodes["b"].mustPromote(admin.PromoteRequest{Plan: true}); plan.LossSummary == "" {
			t.Errorf("the plan reports no loss: %+v", plan)
		}
		_, err := admin.Reseed.Run(t.Context(), c.nodes["a"].api(), admin.ReseedRequest{}, ignore)
		if admin.CodeOf(err) != admin.CodeRefused || !strings.Contains(err.Error(), "mv DIR") {
			t.Fatalf("reseed: %v", err)
		}
		c.stop("a")
		c.disks["a"] = vfs.NewMem()
		c.start("a")
		c.waitSettled("b")
	})
}

// R11: a blank node does not serve an empty state beside the archive of its group.
func TestHistoryInArchive(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		url := "file://" + t.TempDir()
		c := newCluster(t, 0, func(_ string, o *Options) {
			o.Archive.URL, o.Archive.Interval = url, 10*time.Millisecond
		}, "a")
		a := c.startAlone("a")
		a.mustSet("kept")
		a.waitArchived(t, a.logEnd().LSN)
		c.stop("a")
		c.disks["a"] = vfs.NewMem()
		c.startAlone("a").waitForAlarmText("the archive holds data")
	})
}

// R20: a node joins only by a valid invitation of a current member, and never serves without one.
func TestInvitation(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := startThreeNodes(t, func(_ string, o *Options) {
			o.Invitation = func(node string, _ failover.Roster, _ time.Duration) ([]byte, error) { return []byte(node), nil }
		})
		c.stop("c")
		joins := func(verdict error) bool {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			text, _ := Join(ctx, c.options("c"), []string{"a"}, func([]byte) error { return verdict })
			return bytes.Equal(text, []byte("c"))
		}
		if !joins(nil) || joins(errors.New("damaged")) {
			t.Error("Join does not go by the check of the invitation")
		}
		if _, err := admin.Demote.Run(t.Context(), c.nodes["a"].api(), admin.DemoteRequest{}, ignore); err != nil {
			t.Fatal(err)
		}
		if joins(nil) {
			t.Error("a former active invites")
		}
		o := groupopts.New("shop", "e", "data")
		o.FS, o.Joined = vfs.NewMem(), true
		if n, err := Open(Options{Options: o}); err == nil {
			t.Errorf("a node that has to join opens without peers (close: %v)", n.Close())
		}
	})
}
