package node

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"repld/internal/group/verify"
	"repld/internal/kv"
	"repld/internal/operate/admin"
	"repld/test/support/bubble"
)

// tamperRow changes a row of a stopped node's state, bypassing the log. An empty value deletes the
// row.
func (c *cluster) tamperRow(name, row, value string) {
	c.t.Helper()
	db, err := pebble.Open("data/groups/default/state", &pebble.Options{FS: c.disks[name], DisableWAL: true, FormatMajorVersion: pebble.FormatNewest, Logger: quietLogger{}})
	if err == nil {
		if value == "" {
			err = db.Delete([]byte(row), pebble.NoSync)
		} else {
			err = db.Set([]byte(row), []byte(value), pebble.NoSync)
		}
	}
	if err == nil {
		err = db.Flush()
	}
	if err == nil {
		err = db.Close()
	}
	if err != nil {
		c.t.Fatal(err)
	}
}

func (m *testNode) verify(t *testing.T, req admin.VerifyRequest) (admin.VerifyResult, error) {
	ctx, cancel := context.WithTimeout(t.Context(), waitTimeout)
	defer cancel()
	return admin.Verify.Run(ctx, m.api(), req, ignore)
}

// expectReplicasEqual verifies until all nodes answer, and expects them to be equal.
func (m *testNode) expectReplicasEqual(t *testing.T) {
	t.Helper()
	until(t, func() error {
		v, err := m.verify(t, admin.VerifyRequest{WaitSeconds: 1})
		if err == nil && !v.OK {
			err = fmt.Errorf("%+v", v)
		}
		return err
	})
}

// load writes n keys.
func (m *testNode) load(t *testing.T, n int) {
	t.Helper()
	for i := 0; i < n; i += 100 {
		until(t, func() error { return m.write(setMany(i, min(i+100, n))) })
	}
}

// Verify names exactly the key that was tampered with on a standby, and the kind of difference. The
// standby and the active raise an alarm, visible in every node's status, until the standby is
// repaired from the active.
func TestVerifyNamesAndRepairs(t *testing.T) { bubble.Test(t, testVerifyNamesAndRepairs) }
func testVerifyNamesAndRepairs(t *testing.T) {
	c := startThreeNodes(t, nil)
	a := c.nodes["a"]
	a.load(t, 3000)
	c.waitSettled("a")
	a.expectReplicasEqual(t)
	c.stop("b")
	c.tamperRow("b", "\x01m000777", "\x00\x00planted")
	c.start("b")
	c.waitSettled("a")
	v, err := a.verify(t, admin.VerifyRequest{Keys: 10})
	if err != nil || v.OK || v.Reference != "a" || len(v.Differences) != 1 {
		t.Fatalf("%+v, %v", v, err)
	}
	d := v.Differences[0]
	if d.Node != "b" || d.From != `key "m000777"` || d.To != `key "m000778"` || d.Rows != 1 || d.RefRows != 1 ||
		!slices.Equal(d.Keys, []admin.KeyDifference{{Row: `key "m000777"`, Kind: admin.KeyChanged}}) {
		t.Fatalf("%+v", d)
	}
	for _, n := range []string{"a", "b"} {
		if alarm := c.nodes[n].alarm(verify.AlarmDiffers); !strings.Contains(alarm, "m000777") {
			t.Errorf("alarm of %s: %q", n, alarm)
		}
	}
	for _, n := range c.names {
		if s := c.nodes[n].nodeStatus().Verified; s == nil || s.OK || !slices.Equal(s.Mismatched, []string{"b"}) {
			t.Errorf("status of %s: %+v", n, s)
		}
	}

	// A node that differs from the active cannot be a repair source, and the active is never
	// repaired.
	if _, err := a.verify(t, admin.VerifyRequest{RepairFrom: "b"}); !refused(err) {
		t.Fatalf("repair from the odd one: %v", err)
	}
	if !a.active() || c.nodes["c"].stateMissingReason() != "" {
		t.Fatal("a refused repair changed something")
	}
	// A repair can be requested on any node, from any correct one.
	v, err = c.nodes["b"].verify(t, admin.VerifyRequest{RepairFrom: "c"})
	if err != nil || !v.OK || !slices.Equal(v.Repaired, []string{"b"}) {
		t.Fatalf("repair: %+v, %v", v, err)
	}
	for _, n := range c.names {
		g := c.nodes[n].group
		if g.Alarms.Get(verify.AlarmDiffers) != "" || g.NodeStatus().Verified == nil || !g.NodeStatus().Verified.OK {
			t.Errorf("%s after the repair: %v, %+v", n, g.Alarms.List(), g.NodeStatus().Verified)
		}
	}
	a.mustSet("after")
	c.waitSettled("a")
	if got := c.nodes["b"].get("m000777"); got != "m000777" {
		t.Fatalf("b has %q", got)
	}
	if at := c.nodes["b"].logStart(); at.LSN != 0 {
		t.Fatalf("the repair has cost b its log up to %s: what it had acknowledged (R1)", at)
	}
}

// Verify distinguishes missing keys from extra keys.
func TestVerifyKinds(t *testing.T) { bubble.Test(t, testVerifyKinds) }
func testVerifyKinds(t *testing.T) {
	c := startThreeNodes(t, nil)
	a := c.nodes["a"]
	a.load(t, 300)
	c.waitSettled("a")
	c.stop("c")
	c.tamperRow("c", "\x01m000100", "")
	c.tamperRow("c", "\x01zzz", "\x00\x00x")
	c.start("c")
	c.waitSettled("a")
	v, err := c.nodes["b"].verify(t, admin.VerifyRequest{Keys: 10})
	if err != nil || v.OK {
		t.Fatalf("%+v, %v", v, err)
	}
	var keys []admin.KeyDifference
	for _, d := range v.Differences {
		keys = append(keys, d.Keys...)
	}
	want := []admin.KeyDifference{{Row: `key "m000100"`, Kind: admin.KeyMissing}, {Row: `key "zzz"`, Kind: admin.KeyExtra}}
	if !slices.Equal(keys, want) {
		t.Fatalf("%+v, want %+v", keys, want)
	}
}

// A standby whose state is being replaced is not promotable, and its active refuses to have its own
// replaced (R11).
func TestReplaceStateBlocksPromotion(t *testing.T) { bubble.Test(t, testReplaceStateBlocksPromotion) }
func testReplaceStateBlocksPromotion(t *testing.T) {
	c := startThreeNodes(t, nil)
	a, b := c.nodes["a"], c.nodes["b"]
	a.load(t, 300)
	c.waitSettled("a")
	if err := a.group.Replacer.ReplaceState(t.Context(), "test", "test"); !refused(err) {
		t.Fatalf("the active's state: %v", err)
	}
	b.group.Follower.SetSuspended(true) // no snapshot comes
	if err := b.group.Replacer.ReplaceState(t.Context(), "test", "test"); err != nil {
		t.Fatal(err)
	}
	if p, err := b.promote(admin.PromoteRequest{Plan: true}); !refused(err) && p.Allowed {
		t.Fatalf("a node without a state may be promoted: %+v, %v", p, err)
	}
	if b.group.Survey.Answer().Stateless == "" {
		t.Fatal("a node without a state says that it has one")
	}
	b.group.Follower.SetSuspended(false)
	a.expectReplicasEqual(t)
}

// The active verifies all replicas automatically. Every node learns the result, and a difference
// raises an alarm.
func TestSelfVerification(t *testing.T) { bubble.Test(t, testSelfVerification) }
func testSelfVerification(t *testing.T) {
	c := startThreeNodes(t, func(_ string, o *Options) { o.Verify.Every = 50 * time.Millisecond })
	a := c.nodes["a"]
	a.load(t, 300)
	until(t, func() error {
		for _, n := range c.names {
			if v := c.nodes[n].nodeStatus().Verified; v == nil || !v.OK || !v.Automatic || len(v.Nodes) != 3 {
				return fmt.Errorf("%s: %+v", n, v)
			}
		}
		return nil
	})
	c.stop("c")
	c.tamperRow("c", "\x01m000100", "\x00\x00planted")
	c.start("c")
	until(t, func() error {
		if text := a.alarm(verify.AlarmDiffers); !strings.Contains(text, "m000100") {
			return fmt.Errorf("no alarm: %q", text)
		}
		return nil
	})
}

// setMany writes the keys m000000 … by one record, each with its own name as the value.
func setMany(from, to int) func(*kv.Txn) error {
	return func(t *kv.Txn) error {
		for i := from; i < to; i++ {
			k := fmt.Appendf(nil, "m%06d", i)
			if err := t.Set(k, k, 0); err != nil {
				return err
			}
		}
		return nil
	}
}

// quietLogger is a pebble.Logger.
type quietLogger struct{}

func (quietLogger) Infof(string, ...any)  {}
func (quietLogger) Errorf(string, ...any) {}
func (quietLogger) Fatalf(format string, args ...any) {
	panic(fmt.Sprintf(format, args...))
}
