package peers

import (
	"context"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// A node without a Sentinel API never polls a witness, and polls no peer while it is the active. It
// starts polling as soon as it steps down.
func TestRosterPollsOnlyNeededPeers(t *testing.T) {
	for _, c := range []struct {
		sentinel     string
		open, closed []string
	}{
		{"", nil, []string{"b"}},
		{"a:26379", []string{"b", "w"}, []string{"b", "w"}},
	} {
		synctest.Test(t, func(t *testing.T) {
			var closed atomic.Bool
			r := NewRoster(func() Profile { return Profile{Open: !closed.Load(), Sentinel: c.sentinel} }, new(Client), func(peer string) bool { return peer != "w" }, time.Hour)
			r.names = func() ([]string, <-chan struct{}) { return []string{"b", "w"}, nil }
			r.ask = func(ctx context.Context, peer string, in rosterRequest, out *Profile) error {
				if *out = (Profile{Node: peer, Version: 1}); in.Seen == out.Version {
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
			closed.Store(true)
			r.RoleChanged()
			heard(c.closed)
		})
	}
}
