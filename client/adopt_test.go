package client

import (
	"testing"

	"github.com/redis/go-redis/v9"
)

// An active with an older epoch than the client has seen is never adopted, whatever it reports. One
// with the same or a later epoch is (R15).
func TestAdoptOnlyTheNewestEpoch(t *testing.T) {
	c := newClient(t, Options{Addrs: []string{"127.0.0.1:1"}}) // never dialed
	c.mu.epoch = 2
	of := func(epoch int64) target {
		return target{addr: "127.0.0.1:1", epoch: epoch, pool: &pool{client: redis.NewClient(&redis.Options{Addr: "127.0.0.1:1"})}}
	}
	if _, err := c.adoptTarget(of(1)); err == nil {
		t.Errorf("epoch 1 after 2: %v", err)
	}
	for _, epoch := range []int64{2, 3} {
		if at, err := c.adoptTarget(of(epoch)); err != nil || at.epoch != epoch || c.Epoch() != epoch {
			t.Errorf("epoch %d: %v, the client is at %d", epoch, err, c.Epoch())
		}
	}
}
