package writes

import (
	"errors"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/internal/kv"
	"repld/wal"
)

// openCold returns a state whose only key is in a table and in no cache.
func openCold(t *testing.T, key []byte, now time.Time) *kv.Store {
	t.Helper()
	st, err := kv.Open(kv.Options{FS: vfs.NewMem(), Dir: "state", MemTableBytes: 1 << 20, CacheBytes: 64 << 20, OnFatal: func(err error) { t.Error(err) }})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = st.Close() })
	x := st.NewEvaluator().Begin(now)
	defer x.Abort()
	if err := x.Set(key, []byte("v"), 0); err != nil {
		t.Fatal(err)
	}
	records := []wal.Record{{LSN: 1, Kind: x.RecordKind(), Payload: x.Effects()}}
	f, err := wal.EncodeFrame(wal.Position{}, wal.FrameOptions{Epoch: 1, Codec: wal.CodecNone, Time: now}, records)
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(st.Apply([]*wal.Frame{f}), st.Flush(), st.Warm()); err != nil {
		t.Fatal(err)
	}
	return st
}

// After a miss, a record sees incomplete data. A panic that follows must not stop the node.
func TestPanicAfterMissRestartsRecord(t *testing.T) {
	key, now := []byte("k"), time.Unix(1_700_000_000, 0)
	s, runs := newTestSequencer(0), 0
	s.mu.overlay = openCold(t, key, now).NewEvaluator()
	errFound := errors.New("found")
	err := s.WriteRecord(t.Context(), now, func(x *kv.Txn) error {
		runs++
		if ok, _ := x.Exists(key); !ok {
			panic("the key is missing")
		}
		return errFound
	})
	if !errors.Is(err, errFound) || runs < 2 {
		t.Fatalf("after %d runs: %v", runs, err)
	}
}
