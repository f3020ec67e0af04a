//go:build integration

package node

import (
	"errors"
	"testing"
	"time"

	"repld/internal/kv"
	"repld/internal/operate/admin"
	"repld/test/support/bubble"
)

// checkExceptedSalvage runs suffix, promotes the lagged standby to the moment before it, and
// salvages twice. Salvage must report conflicts and leave the recovered keys a, b and text alone.
func checkExceptedSalvage(t *testing.T, except string, conflicts uint64, suffix func(*testNode)) {
	bubble.Test(t, func(t *testing.T) {
		nodes := startThreeNodes(t, laggedC)
		active, lagged := nodes.nodes["a"], nodes.nodes["c"]
		active.mustSet("text")
		active.salvageLines("hset a f 200; hset b f 300; hset moment f 1")
		suffix(active)
		nodes.waitSettled("a")
		_, err := lagged.promote(admin.PromoteRequest{Before: "SET moment", AcceptCut: true})
		requireNoError(t, err)
		saved, err := admin.DivergedSuffixes.Run(t.Context(), lagged.api(), admin.None{})
		requireNoError(t, err)
		req := admin.SalvageRequest{Name: saved[0].Name, Except: except, Apply: true}
		for range 2 {
			if r := lagged.salvage(t, req); r.Conflicts != conflicts {
				t.Fatalf("want %d conflicts: %+v", conflicts, r)
			}
			for key, want := range map[string]int{"a": 200, "b": 300} {
				if got, _ := lagged.fields(key); got != want {
					t.Errorf("%s has %d fields, want %d", key, got, want)
				}
			}
			if got := lagged.get("text"); got != "text" {
				t.Errorf("text holds %q", got)
			}
		}
		nodes.waitSettled("c")
	})
}

// The deletion that follows a mistaken EXPIRE is part of the mistake.
func TestSalvageExceptedExpire(t *testing.T) {
	checkExceptedSalvage(t, "SET text", 1, func(m *testNode) {
		requireNoError(m.t, m.write(func(x *kv.Txn) error {
			_, err := x.SetExpire([]byte("text"), x.Now().UnixMilli()+1)
			return err
		}))
		time.Sleep(10 * time.Millisecond)
		requireNoError(m.t, m.write(func(x *kv.Txn) error {
			_, err := x.DeleteIfExpired([]byte("text"))
			return err
		}))
	})
}

// While the target of a rename is in conflict, its source holds the only copy of the fields.
func TestSalvageExceptedDeletionOfRenamedKey(t *testing.T) {
	checkExceptedSalvage(t, "DEL c", 2, func(m *testNode) {
		m.salvageLines("rename a c; del c; hset c x 1")
	})
}

// The source of an excepted rename is a conflict even if it did not exist at the cut.
func TestSalvageExceptedSecondRename(t *testing.T) {
	checkExceptedSalvage(t, "SET b", 2, func(m *testNode) {
		m.salvageLines("rename a c; rename c b")
	})
}

// A transaction that renames a key and writes it again has no deletion in its record.
func TestSalvageExceptedRotation(t *testing.T) {
	checkExceptedSalvage(t, "SET b", 1, func(m *testNode) {
		requireNoError(m.t, m.write(func(x *kv.Txn) error {
			return errors.Join(x.Rename([]byte("a"), []byte("b")), x.Set([]byte("a"), []byte("new"), 0))
		}))
	})
}
