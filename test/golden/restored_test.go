package golden

import (
	"os"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/internal/archive"
	"repld/internal/archive/restore"
	"repld/internal/operate/shardrestore"
)

// TestRestoredCluster reads the record and both generations that a restore of a whole cluster left.
func TestRestoredCluster(t *testing.T) {
	dir := t.TempDir()
	must(t, os.CopyFS(dir, os.DirFS("restored/archive")))
	record, err := shardrestore.ReadRecord(vfs.Default, "restored")
	must(t, err)
	for generation, keys := range map[int]int64{1: 1, 0: 2} {
		source := archive.Options{URL: "file://" + dir, Cluster: "golden", Generation: generation}
		ar, err := archive.Open(t.Context(), source)
		must(t, err)
		basis, err := restore.BasisOf(t.Context(), ar)
		must(t, err)
		if err := record.Basis.Covers(basis, "it"); (err == nil) != (generation == 1) {
			t.Errorf("generation %d: %v", generation, err)
		}
		r, err := restore.Run(t.Context(), restore.Options{
			Archive: ar, Of: "golden", Dir: t.TempDir(), Cluster: "copy", Node: "a",
		})
		if err != nil || r.Keys != keys {
			t.Errorf("generation %d has %d keys, want %d: %v", generation, r.Keys, keys, err)
		}
	}
}
