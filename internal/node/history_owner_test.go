package node

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/failover"
	"repld/test/support/bubble"
)

// restrictedStore skips SetOwner until access is granted, as the etcd store does.
type restrictedStore struct {
	*failover.FileStore
	granted *atomic.Bool
}

func (s restrictedStore) SetOwner(ctx context.Context, owner failover.Owner) error {
	if !s.granted.Load() {
		return nil
	}
	return s.FileStore.SetOwner(ctx, owner)
}

// R23: without access to the owner, the cluster serves with an alarm until access is granted.
func TestHistoryOwnerDenied(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		var granted atomic.Bool
		folder := vfs.NewMem()
		a := runningPair(t, func(name string, o *Options) {
			tokenFolder(t, &folder)(name, o)
			o.Token = restrictedStore{o.Token.(*failover.FileStore), &granted}
		}).nodes["a"]
		for _, access := range []bool{false, true} {
			granted.Store(access)
			time.Sleep(7 * time.Second) // the token store is checked every six seconds
			if alarm := a.group.Alarms.Get("token-unowned"); (alarm == "") != access {
				t.Errorf("access %t: alarm %q", access, alarm)
			}
			a.mustSet("served")
		}
	})
}
