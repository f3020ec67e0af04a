package node

import (
	"fmt"
	"slices"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/internal/operate/admin"
	"repld/internal/operate/settings"
	"repld/test/support/bubble"
	"repld/test/support/groupopts"
	"repld/test/support/testenv"
	"repld/wal"
)

// quarantined lists the node's quarantined log ranges.
func (m *testNode) quarantined() []wal.Diverged {
	m.t.Helper()
	all, err := wal.ListDiverged(m.o.FS, m.file("diverged"))
	if err != nil {
		m.t.Fatal(err)
	}
	return all
}

// writeUntilTrimmed writes until the log starts after lsn.
func (m *testNode) writeUntilTrimmed(lsn wal.LSN) {
	m.t.Helper()
	until(m.t, func() error {
		m.fill(int64(m.o.WAL.Retain))
		if at := m.logStart().LSN; at <= lsn {
			return fmt.Errorf("the log of %s begins at %d", m.o.Name, at)
		}
		return nil
	})
}

// After a promotion with data loss, the returning old active quarantines exactly the records that
// only it had. The epochs show where the histories diverge, however far the logs are trimmed. If
// its log no longer has those records, its state is kept (R9, R15).
// Faults: H9 (records discarded with operator consent, also behind a trimmed log)
func TestDiscardedRecordsAreQuarantined(t *testing.T) {
	testenv.Long(t)
	for name, trims := range map[string]struct{ old, new bool }{
		"both logs reach back":            {},
		"the new active's log is trimmed": {new: true},
		"both logs are trimmed":           {old: true, new: true},
	} {
		bubble.Run(t, name, func(t *testing.T) {
			c := newCluster(t, 0, withSmallLog(256<<10), "a", "b", "c")
			c.start()
			c.promote("a")
			c.waitSettled("a")
			c.nodes["a"].mustSet("common")
			c.waitSettled("a")
			c.stop("b")
			c.stop("c")
			a := c.nodes["a"]
			parting := a.logEnd()
			a.mustSet("only a has 1", "only a has 2", "only a has 3")
			if trims.old {
				a.writeUntilTrimmed(parting.LSN + 3)
			}
			had := a.logEnd()
			c.stop("a")

			c.start("b", "c")
			until(t, func() error {
				_, err := c.nodes["b"].promote(admin.PromoteRequest{AllowDataLoss: true})
				return err
			})
			c.waitSettled("b")
			c.nodes["b"].mustSet("new history")
			if trims.new {
				c.nodes["b"].writeUntilTrimmed(had.LSN)
			}
			c.start("a")
			c.waitSettled("b")
			a = c.nodes["a"]
			until(t, func() error {
				if a.get("new history") == "" {
					return fmt.Errorf("a has not rejoined")
				}
				return nil
			})
			saved := a.quarantined()
			if len(saved) != 1 || saved[0].To.LSN < had.LSN || // it may have written a mark since
				!trims.old && saved[0].From != parting {
				t.Fatalf("only a had the records behind %v up to %v; set aside: %+v", parting, had, saved)
			}
			c.stop("a")
			c.start("a")
			a = c.nodes["a"]
			if end := a.group.Survey.Answer().SetAside; end != saved[0].To {
				// Peers that saw the longer log must not mistake this for a rollback.
				t.Errorf("after a restart it answers that %v was set aside, not %v", end, saved[0].To)
			}
			state := a.o.FS.PathJoin(saved[0].Path, "state")
			if !trims.old {
				if fileExists(t, a.o.FS, state) {
					t.Error("the state was kept, although the log had all that was given up")
				}
				return
			}
			o := Options{Options: groupopts.New("shop", "reader", "data")}
			o.FS, o.StandbyReads, o.Reads = vfs.NewMem(), true, settings.ReadsLocal
			into := o.FS.PathJoin(o.Dir, "groups", "default", "state.new")
			if ok, err := vfs.Clone(a.o.FS, o.FS, state, into); !ok || err != nil {
				t.Fatal(ok, err)
			}
			n, err := Open(o)
			if err != nil {
				t.Fatal(err)
			}
			defer n.Close()
			if read(t, n, "only a has 2") == "" {
				t.Error("the state that was kept has lost what its log did not hold any more")
			}
		})
	}
}

// A standby that was down for a long time but has not diverged quarantines nothing.
func TestNoQuarantineWithoutDivergence(t *testing.T) {
	bubble.Test(t, testNoQuarantineWithoutDivergence)
}
func testNoQuarantineWithoutDivergence(t *testing.T) {
	c := newCluster(t, 1, withSmallLog(256<<10), "a", "b", "c")
	c.start()
	c.promote("a")
	c.waitSettled("a")
	c.nodes["a"].mustSet("before")
	c.waitSettled("a")
	had := c.nodes["c"].logEnd()
	c.stop("c")
	c.promote("b")
	c.nodes["b"].mustSet("after")
	c.nodes["b"].writeUntilTrimmed(had.LSN)
	c.start("c")
	c.waitSettled("b")
	if saved := c.nodes["c"].quarantined(); len(saved) > 0 {
		t.Errorf("set aside: %+v", saved)
	}
}

// A cluster that was bootstrapped again while some nodes were down reuses their epoch numbers in
// another history. Those nodes quarantine all their data before they follow it (R9).
func TestRebootstrapQuarantinesOldHistory(t *testing.T) {
	bubble.Test(t, testRebootstrapQuarantinesOldHistory)
}
func testRebootstrapQuarantinesOldHistory(t *testing.T) {
	c := newCluster(t, 1, nil, "a", "b", "c")
	c.start()
	c.promote("a")
	c.waitSettled("a")
	c.nodes["a"].mustSet("precious 1", "precious 2", "precious 3")
	c.waitSettled("a")
	had := c.nodes["b"].logEnd()
	for _, n := range c.names {
		c.stop(n)
	}
	c.disks["a"] = vfs.NewMem()
	c.start("a")
	none := 0
	until(t, func() error {
		_, err := c.nodes["a"].promote(admin.PromoteRequest{Bootstrap: true, Sync: &none})
		return err
	})
	c.nodes["a"].mustSet("new")
	c.start("b", "c")
	for _, n := range []string{"b", "c"} {
		m := c.nodes[n]
		until(t, func() error {
			kept := slices.ContainsFunc(m.quarantined(), func(d wal.Diverged) bool { return d.From.LSN == 0 && d.To == had })
			if !kept && m.logEnd() != had {
				t.Fatalf("%s had LSN 1 to %d, and has set aside %+v", n, had.LSN, m.quarantined())
			}
			if !kept && m.get("precious 1") == "" {
				return fmt.Errorf("%s has neither state nor copy", n)
			}
			return nil
		})
	}
}

// R9: after an ordinary failover, the old active quarantines the write that no client saw succeed.
// That asks nothing of an operator, so the status does not count it.
func TestUnacknowledgedRecordsNeedNoOperator(t *testing.T) {
	bubble.Test(t, testUnacknowledgedRecordsNeedNoOperator)
}
func testUnacknowledgedRecordsNeedNoOperator(t *testing.T) {
	c := startThreeNodes(t, nil)
	a := c.nodes["a"]
	c.network.isolate("a", "b", "c")
	if err := a.set("unacknowledged", "1"); err == nil {
		t.Fatal("an isolated active has acknowledged a write")
	}
	c.promote("b")
	c.network.heal()
	c.waitSettled("b")
	if saved, counted := a.quarantined(), a.nodeStatus().Diverged; len(saved) != 1 || counted != 0 {
		t.Errorf("a has quarantined %v, and its status counts %d ranges", saved, counted)
	}
}
