package golden

import (
	"os"
	"reflect"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/internal/archive"
	"repld/internal/group/restore/rules"
	"repld/internal/restore/builder"
)

// TestRestoredCluster reads the record and both generations that a restore of a whole cluster left.
func TestRestoredCluster(t *testing.T) {
	dir := t.TempDir()
	must(t, os.CopyFS(dir, os.DirFS("restored/archive")))
	record, err := rules.ReadRecord(vfs.Default, "restored")
	must(t, err)
	for generation, keys := range map[int]int64{1: 1, 0: 2} {
		source := archive.Options{URL: "file://" + dir, Cluster: "golden", Generation: generation}
		ar, err := archive.Open(t.Context(), source)
		must(t, err)
		end, err := ar.Latest(t.Context())
		must(t, err)
		if (end == record.Basis.End) != (generation == 1) {
			t.Errorf("generation %d ends at %s, and the basis at %s", generation, end, record.Basis.End)
		}
		r, err := builder.Run(t.Context(), builder.Options{
			Archive: ar, Of: "golden", Dir: t.TempDir(), Cluster: "copy", Node: "a",
		})
		if err != nil || r.Keys != keys {
			t.Errorf("generation %d has %d keys, want %d: %v", generation, r.Keys, keys, err)
		}
	}
}

// TestSealedRestore reads a committed restore, and the request of a later one on the stopped node.
func TestSealedRestore(t *testing.T) {
	ledger, err := rules.ReadLedger(vfs.Default, "sealed/committed/seals-default")
	must(t, err)
	committed, err := rules.ReadRecord(vfs.Default, "sealed/committed")
	must(t, err)
	next := ledger.Successor
	if !ledger.Adopted || !reflect.DeepEqual(next, committed.Successor) || next.Promotes != "a" {
		t.Fatalf("the ledger is %+v, and the record %+v", ledger, committed)
	}
	if b := next.Branch; b.Writes != 1 || b.Saved == "" || b.Target.ToTime.IsZero() {
		t.Errorf("the branch is %+v", b)
	}
	requested, err := rules.ReadRecord(vfs.Default, "sealed/requested")
	must(t, err)
	req := requested.Request
	if !req.TakeOver || req.Asked.IsZero() || req.Seen[next.History].Epoch <= next.Epoch {
		t.Errorf("the request is %+v", req)
	}
}
