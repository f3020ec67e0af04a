package migrate

import (
	"bytes"
	"context"
	"maps"
	"strings"
	"testing"

	"repld/internal/kv"
)

// A merge that fills the disk ends, so that clients can read their keys and delete some.
func TestMergeOnFullDisk(t *testing.T) {
	file := sampleFile(t)
	everyStep(t, "full", func(g *model, step int) bool {
		g.overwrite("old")
		reached, err := g.interrupt(step, func(func()) {
			g.locked(func() { g.state.diskFull = true })
		}, func(ctx context.Context) error {
			_, err := g.a.LoadRDB(ctx, bytes.NewReader(file), FileOptions{Name: "dump.rdb", Merge: true})
			return err
		})
		if g.a.reconcile(g.t.Context()) || g.a.Loading() || !g.writable() {
			g.t.Errorf("clients still get -LOADING after the merge returned %v", err)
		}
		return reached
	})
}

// R24: a cluster restored from half a merge serves it only after the operator has accepted that.
func TestRestoredMergeNeedsForce(t *testing.T) {
	g := newModel(t)
	g.overwrite("value")
	want := g.content()
	m := g.a.withNewOperationID(migrationMark{File: "dump.rdb", Merge: true})
	g.do(func(x *kv.Txn) error { return storeMark(x, m) })
	g.set(sampleDB, string(m.stagingKey()), "half")

	restored, alarm := g.newNode("restored"), ""
	restored.o.Alarm = func(text string) { alarm = text }
	g.promote(restored)
	restored.reconcile(t.Context())
	if !restored.Loading() || !strings.Contains(alarm, "--abort --force") {
		t.Fatalf("reads refused: %v, alarm %q", restored.Loading(), alarm)
	}
	for _, force := range []bool{false, true} {
		_, err := restored.Abort(t.Context(), AbortOptions{Force: force}, func(string) {})
		if (err == nil) != force || g.writable() != force {
			t.Errorf("force %v: error %v, writable %v", force, err, g.writable())
		}
	}
	if got := g.content(); !maps.Equal(got, want) || alarm != "" {
		t.Errorf("got %v and alarm %q, want %v", got, alarm, want)
	}
}

func TestDrillEndsMerge(t *testing.T) {
	g := newModel(t)
	m := g.a.withNewOperationID(migrationMark{File: "dump.rdb", Merge: true})
	g.do(func(x *kv.Txn) error { return storeMark(x, m) })
	drill := g.newNode("drill-of-shop")
	drill.o.Sandbox = true
	g.promote(drill)
	if drill.reconcile(t.Context()) || !g.writable() {
		t.Error("the drill's probe cannot write")
	}
}
