package writes

import (
	"errors"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/internal/kv"
	"repld/internal/redis/backend"
	"repld/test/golden/oldrows"
	"repld/wal"
)

// An older state is raised once, although nothing commits, and other records would be refused. A
// new state gets no record.
func TestRaiseOlderState(t *testing.T) {
	for name, want := range map[string]wal.LSN{"": 0, "inline-string": 1, "zset": 1, "replies": 1} {
		st, err := kv.Open(kv.Options{FS: vfs.NewMem(), Dir: "state", MemTableBytes: 4 << 20, CacheBytes: 1 << 20})
		if err == nil && name != "" {
			err = st.Apply([]*wal.Frame{oldrows.Frame(t, name)})
		}
		identity := wal.Identity{Cluster: "shop", Group: "default"}
		log, _, logErr := wal.Open(wal.Options{FS: vfs.NewMem(), Dir: "wal", Identity: identity})
		if err := errors.Join(err, logErr); err != nil {
			t.Fatal(err)
		}
		w, err := log.NewWriter(wal.WriterOptions{Epoch: 1})
		if err != nil {
			t.Fatal(err)
		}
		s := NewSequencer(func() wal.LSN { return 0 }, 1<<20, time.Hour, nil, nil)
		s.StartEpoch(w, 1, st.NewEvaluator(), 0)
		s.SetFrozen(true)
		s.SetDiskFull(backend.Errorf("ERR", "the disk is full"))
		err = errors.Join(s.RaiseOlderState(oldrows.Written), s.RaiseOlderState(oldrows.Written), w.Close())
		if got := log.End().LSN; got != want || err != nil {
			t.Errorf("%q: %d records, want %d; %v", name, got, want, err)
		}
		if err := errors.Join(log.Close(), st.Close()); err != nil {
			t.Fatal(err)
		}
	}
}
