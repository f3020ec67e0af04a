//go:build integration

package server

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"repld/internal/kv"
	"repld/internal/redis/backend"
	"repld/wal"
)

// fullDiskBackend refuses every record that has effects while full is set.
type fullDiskBackend struct {
	*fakeBackend
	full atomic.Bool
}

func (b *fullDiskBackend) Submit(ctx context.Context, fn func(backend.Sequence) error, done func(wal.LSN, error)) {
	b.fakeBackend.Submit(ctx, func(seq backend.Sequence) error {
		if b.full.Load() {
			seq = fullDiskSequence{seq}
		}
		return fn(seq)
	}, done)
}

type fullDiskSequence struct{ backend.Sequence }

func (q fullDiskSequence) Record(now time.Time, fn func(*kv.Txn) error) error {
	return q.Sequence.Record(now, func(t *kv.Txn) error {
		if err := fn(t); err != nil || !t.Changed() {
			return err
		}
		return backend.Errorf("OOM", "the disk is full")
	})
}

// XREADGROUP writes its consumer and blocks. If that record is refused, the command still gets
// exactly one reply, however often it runs again.
func TestBlockedReadOnFullDisk(t *testing.T) {
	b := &fullDiskBackend{fakeBackend: newFake(t)}
	_, path := startServer(t, Options{Backend: b})
	p := dial(t, path)
	p.pipeline("XGROUP CREATE s g 0 MKSTREAM", "SET k v")
	b.full.Store(true)
	read := p.do("XREADGROUP GROUP g ann BLOCK 350 CLAIM 0 STREAMS s >")
	expect(t, []string{read, p.do("GET k")}, "nil", `"v"`)
}
