package peers

import (
	"context"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// A node without a Sentinel API never polls a witness, and asks a data node only once while it is
// the active. It starts polling as soon as it steps down.
func TestRoleTrackerPollsOnlyNeededPeers(t *testing.T) {
	for _, c := range []struct {
		sentinel     string
		open, closed []string
	}{
		{"", []string{"b"}, []string{"b"}},
		{"a:26379", []string{"b", "w"}, []string{"b", "w"}},
	} {
		synctest.Test(t, func(t *testing.T) {
			var closed, polling atomic.Bool
			r := NewRoleTracker(func() Profile { return Profile{Open: !closed.Load(), Sentinel: c.sentinel} }, new(Client), func(peer string) bool { return peer != "w" }, time.Hour)
			r.names = func() ([]string, <-chan struct{}) { return []string{"b", "w"}, nil }
			r.ask = func(ctx context.Context, peer string, in profileRequest, out *Profile) error {
				if *out = (Profile{Node: peer, Version: 1}); in.Seen == out.Version {
					polling.Store(true)
					<-ctx.Done()
				}
				return ctx.Err()
			}
			go func() { _ = r.Run(t.Context()) }()
			heard := func(want []string) {
				t.Helper()
				synctest.Wait()
				var got []string
				for _, h := range r.All() {
					got = append(got, h.Node)
				}
				if !slices.Equal(got, want) {
					t.Errorf("Sentinel API %q: heard %v, want %v", c.sentinel, got, want)
				}
			}
			heard(c.open)
			if polling.Load() != (c.sentinel != "") {
				t.Errorf("Sentinel API %q: the active polls: %t", c.sentinel, polling.Load())
			}
			closed.Store(true)
			r.RoleChanged()
			heard(c.closed)
		})
	}
}

// The active learns the client address of a standby, and the new one after that has restarted.
func TestRoleTrackerRefreshesClientAddr(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var addr atomic.Value
		addr.Store("b:6379")
		r := NewRoleTracker(func() Profile { return Profile{Open: true} }, new(Client), func(string) bool { return true }, time.Second)
		r.names = func() ([]string, <-chan struct{}) { return []string{"b"}, nil }
		r.ask = func(_ context.Context, peer string, _ profileRequest, out *Profile) error {
			*out = Profile{Node: peer, Client: addr.Load().(string)}
			return nil
		}
		go func() { _ = r.Run(t.Context()) }()
		synctest.Wait()
		first := r.ClientAddr("b")
		addr.Store("b:7000")
		r.Refresh()
		time.Sleep(2 * time.Second)
		if second := r.ClientAddr("b"); first != "b:6379" || second != "b:7000" {
			t.Errorf("the address is %q, and then %q", first, second)
		}
	})
}
