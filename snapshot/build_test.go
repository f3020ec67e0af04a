package snapshot

import (
	"path"
	"sync/atomic"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"repld/internal/base/durable"
	"repld/wal"
)

// growingSource is a state that gains one table with each checkpoint.
type growingSource struct {
	fs     vfs.FS
	tables []string
}

func (g *growingSource) Checkpoint(dir string) (wal.Position, error) {
	g.tables = append(g.tables, string(rune('a'+len(g.tables)))+".sst")
	if err := g.fs.MkdirAll(dir, 0o755); err != nil {
		return wal.Position{}, err
	}
	for _, name := range g.tables {
		if err := durable.WriteFile(g.fs, g.fs.PathJoin(dir, name), []byte(name)); err != nil {
			return wal.Position{}, err
		}
	}
	return wal.Position{Epoch: 1, LSN: wal.LSN(len(g.tables)), Hash: 1}, nil
}

// A snapshot reads the tables that are new since the last one, not the whole state again.
func TestTablesAreReadOnce(t *testing.T) {
	t.Parallel()
	var read atomic.Int64
	fs := errorfs.Wrap(vfs.NewMem(), errorfs.InjectorFunc(func(op errorfs.Op) error {
		if op.Kind == errorfs.OpOpen && path.Ext(op.Path) == ".sst" {
			read.Add(1)
		}
		return nil
	}))
	m := NewManager(ManagerOptions{FS: fs, Dir: "staging", Cluster: "c", Group: "g", Source: &growingSource{fs: fs}})
	defer m.Close()
	for n := 1; n <= 3; n++ {
		s, err := m.AcquireNew(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		if err := Check(fs, s.Dir(), s.Manifest()); err != nil || len(s.Manifest().Files) != n {
			t.Errorf("snapshot %d: %+v, %v", n, s.Manifest(), err)
		}
		s.Release()
		if got := read.Swap(0); got != int64(1+n) { // one by the snapshot, all by Check
			t.Errorf("snapshot %d of %d tables: %d were opened", n, n, got)
		}
	}
}
