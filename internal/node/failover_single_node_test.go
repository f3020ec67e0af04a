package node

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/failover"
	"repld/test/support/bubble"
)

// unavailableStore is a token store that does not answer for a while.
type unavailableStore struct {
	failover.Store
	left atomic.Int64 // remaining calls that fail
}

func (m *unavailableStore) Load(ctx context.Context) (failover.Record, error) {
	if m.left.Add(-1) >= 0 {
		return failover.Record{}, errors.New("no answer")
	}
	return m.Store.Load(ctx)
}

// R12, W15: if the token store is down when a single node starts, the node promotes itself once the
// store is back, since nothing else would trigger that. (Found by test/sim.)
func TestSingleNodeWaitsForTokenStore(t *testing.T) { bubble.Test(t, testSingleNodeWaitsForTokenStore) }
func testSingleNodeWaitsForTokenStore(t *testing.T) {
	fs := vfs.NewMem()
	if err := fs.MkdirAll("token", 0o700); err != nil {
		t.Fatal(err)
	}
	inner, err := failover.OpenFileStore(failover.FileStoreOptions{FS: fs, Dir: "token"})
	if err != nil {
		t.Fatal(err)
	}
	defer inner.Close()
	store := &unavailableStore{Store: inner}
	store.left.Store(1)
	c := newCluster(t, 0, func(_ string, o *Options) { o.Token = store }, "a")
	c.start()
	c.waitSettled("a")
	if store.left.Load() >= 0 {
		t.Error("the store was not asked again")
	}
	until(t, func() error {
		if left := c.nodes["a"].alarmList(); len(left) > 0 {
			return fmt.Errorf("alarms %v", left)
		}
		return nil
	})
}
