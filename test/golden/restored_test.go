package golden

import (
	"os"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/internal/archive"
	"repld/internal/restore/builder"
	"repld/internal/restore/rules"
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
