package archiving

import (
	"context"
	"errors"
	"io"
	"strings"
	"testing"
	"time"

	"repld/internal/archive"
	"repld/test/support/bubble"
	"repld/wal"
)

// slowStore takes nearly all of a promotion's patience for each read, and can hang at manifests.
type slowStore struct {
	archive.Store
	hangs bool
}

func (s slowStore) Get(ctx context.Context, key string) (io.ReadCloser, error) {
	if s.hangs && strings.Contains(key, "/backups/") {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	time.Sleep(PromotionPatience - time.Second) // simulated
	return s.Store.Get(ctx, key)
}

// R26: a slow store is no reason to give up, and the path is kept if only the manifests hang.
func TestContinuationOnSlowStore(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		must := func(_ any, err error) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
		}
		store, err := archive.OpenStore("file://" + t.TempDir())
		must(store, err)
		ar, err := archive.Open(t.Context(), archive.Options{Store: store, Cluster: "shop", Create: true})
		must(ar, err)
		f, err := wal.EncodeFrame(wal.Position{}, wal.FrameOptions{Epoch: 1, Time: time.Now()}, []wal.Record{{Kind: wal.KindMark}})
		must(f, err)
		must(ar.PutFrames(t.Context(), []*wal.Frame{f}))
		must(ar.CreateBackup(t.Context(), archive.BackupSource{Node: "a", Position: f.End()}, nil))
		find := func(s slowStore) Continuation {
			return findContinuation(t.Context(), archive.Options{Store: s, Cluster: "shop"}, "", wal.Position{})
		}
		if c := find(slowStore{Store: store}); c.Problem != nil || c.End != f.End() || c.Backup != f.End() {
			t.Errorf("slow store: %+v", c)
		}
		if c := find(slowStore{Store: store, hangs: true}); !errors.Is(c.Problem, errNoProgress) || c.End != f.End() {
			t.Errorf("hanging manifests: %+v", c)
		}
	})
}
