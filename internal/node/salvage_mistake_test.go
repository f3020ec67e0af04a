package node

import (
	"testing"

	"repld/internal/kv"
	"repld/internal/operate/admin"
	"repld/test/support/bubble"
)

// What a promotion has undone decides whether a salvage needs --except.
func TestMistakeOfPromotion(t *testing.T) {
	for name, c := range map[string]struct {
		undone, before, keys string
		repeats              bool
	}{
		"only the mistake":    {undone: "DEL k", before: "DEL k", repeats: true},
		"deletion":            {undone: "SET x 1; DEL k", repeats: true},
		"deletion unselected": {undone: "DEL k; SET x 1", keys: "x"},
		"named write":         {undone: "SET x 1; SET y 1", before: "SET x", repeats: true},
		"other deletion":      {undone: "SET x 1; DEL k", before: "SET x", keys: "k"},
		"flush":               {undone: "FLUSHALL; SET x 1; DEL x"},
		"later flush":         {undone: "DEL k; SET x 1; FLUSHALL", repeats: true},
		"pop":                 {undone: "RPUSH x 1; LPOP x"},
	} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				nodes := startThreeNodes(t, laggedC)
				a, n := nodes.nodes["a"], nodes.nodes["c"]
				a.mustSet("k")
				req := admin.PromoteRequest{Before: c.before, AcceptCut: true}
				if c.before == "" {
					req.ToLSN = a.logEnd().LSN
				}
				a.inlineClient().runAll(c.undone)
				nodes.waitSettled("a")
				_, err := n.promote(req)
				requireNoError(t, err)
				saved, err := admin.DivergedSuffixes.Run(t.Context(), n.api(), admin.None{})
				requireNoError(t, err)
				r := n.salvage(t, admin.SalvageRequest{Name: saved[0].Name, Keys: c.keys, CheckExcept: true})
				if r.RepeatsMistake != c.repeats {
					t.Errorf("check: %+v", r)
				}
			})
		})
	}
}

// The deletions that a failover has lost are no mistake.
func TestFailoverHasNoMistake(t *testing.T) { bubble.Test(t, testFailoverHasNoMistake) }
func testFailoverHasNoMistake(t *testing.T) {
	nodes := startThreeNodes(t, nil)
	a, b := nodes.nodes["a"], nodes.nodes["b"]
	a.mustSet("k")
	nodes.waitSettled("a")
	nodes.network.isolate("a", "b", "c")
	lost := a.write(func(x *kv.Txn) error { _, err := x.Delete([]byte("k")); return err })
	if lost == nil {
		t.Fatal("the deletion was acknowledged")
	}
	nodes.promote("b")
	nodes.network.heal()
	nodes.waitSettled("b")
	saved, err := admin.DivergedSuffixes.Run(t.Context(), a.api(), admin.None{})
	requireNoError(t, err)
	if r := b.salvage(t, admin.SalvageRequest{Name: saved[0].Name, CheckExcept: true}); r.RepeatsMistake {
		t.Errorf("check: %+v", r)
	}
	b.salvage(t, admin.SalvageRequest{Name: saved[0].Name, Apply: true})
	b.inlineClient().runAll("EXISTS k = :0")
}
