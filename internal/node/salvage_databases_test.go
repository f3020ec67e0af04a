package node

import (
	"testing"
	"time"

	"repld/internal/base/slots"
	"repld/internal/group"
	"repld/internal/kv"
	"repld/internal/operate/admin"
	"repld/test/support/bubble"
)

// getInDB reads a key of a database from the applied state of a node.
func (m *testNode) getInDB(db int, key string) string {
	m.t.Helper()
	v, err := group.NewBackend(m.group).View(time.Now())
	if err != nil {
		m.t.Fatal(err)
	}
	defer v.Close()
	v.SelectDB(db)
	e, _, err := v.Get([]byte(key))
	if err != nil {
		m.t.Fatal(err)
	}
	return string(e.Value)
}

// Salvage restores keys to their original databases. Keys in databases that the quarantined suffix
// swapped are left to the operator (R9).
func TestSalvageDatabases(t *testing.T) { bubble.Test(t, testSalvageDatabases) }
func testSalvageDatabases(t *testing.T) {
	c := startThreeNodes(t, laggedC)
	a := c.nodes["a"]
	set := func(db int, key, value string) {
		t.Helper()
		requireNoError(t, a.write(func(x *kv.Txn) error { x.SelectDB(db); return x.Set([]byte(key), []byte(value), 0) }))
	}
	set(0, "k", "zero")
	set(3, "k", "three")
	a.mustPut(t, "user:1", "old")
	a.del(t, "user:1") // the mistake
	set(3, "k", "late")
	set(5, "moved", "5")
	requireNoError(t, a.write(func(x *kv.Txn) error { return x.SwapDB(5, 6) }))
	c.waitSettled("a")

	n := c.nodes["c"]
	if _, err := n.promote(admin.PromoteRequest{Before: "DEL user:*", AcceptCut: true}); err != nil {
		t.Fatal(err)
	}
	if got := n.getInDB(3, "k"); got != "three" {
		t.Fatalf("after the cut database 3 has %q", got)
	}
	saved, err := admin.DivergedSuffixes.Run(t.Context(), n.api(), admin.None{})
	if err != nil || len(saved) != 1 {
		t.Fatalf("set aside: %+v, %v", saved, err)
	}
	if r := n.salvage(t, admin.SalvageRequest{Name: saved[0].Name, Except: "DEL user:*", Apply: true}); r.Apply != 1 || r.Conflicts != 1 {
		t.Errorf("salvage %+v", r)
	}
	if zero, three, moved := n.getInDB(0, "k"), n.getInDB(3, "k"), n.getInDB(5, "moved")+n.getInDB(6, "moved"); zero != "zero" || three != "late" || moved != "" {
		t.Errorf("after the salvage: %q, %q, %q", zero, three, moved)
	}
}

// In cluster mode, salvage writes only keys that the group can serve.
func TestSalvageSlots(t *testing.T) { bubble.Test(t, testSalvageSlots) }
func testSalvageSlots(t *testing.T) {
	c := startThreeNodes(t, func(name string, o *Options) {
		laggedC(name, o)
		o.Slots = slots.NewSet(slots.Range{Last: 8191}) // has the key b, but not a
	})
	a, n := c.nodes["a"], c.nodes["c"]
	a.mustSet("{b}kept", "b", "a") // bypasses the routing, like writes from before cluster mode
	requireNoError(t, a.write(func(x *kv.Txn) error { x.SelectDB(3); return x.Set([]byte("{b}3"), []byte("v"), 0) }))
	c.waitSettled("a")
	_, err := n.promote(admin.PromoteRequest{Before: "SET b", AcceptCut: true})
	requireNoError(t, err)
	saved, err := admin.DivergedSuffixes.Run(t.Context(), n.api(), admin.None{})
	requireNoError(t, err)
	if r := n.salvage(t, admin.SalvageRequest{Name: saved[0].Name, Apply: true}); r.Apply != 1 || r.Conflicts != 2 {
		t.Errorf("salvage %+v", r)
	}
	if own, others := n.getInDB(0, "b"), n.getInDB(0, "a")+n.getInDB(3, "{b}3"); own != "b" || others != "" {
		t.Errorf("after the salvage: %q, %q", own, others)
	}
}
