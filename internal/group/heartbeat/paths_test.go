package heartbeat

import (
	"context"
	"net"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"repld/failover"
)

// While a peer responds on one path, refusals on another are not reported, and polls use the
// working path (R14).
func TestRefusalOnOnePathIsIgnored(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newTestNetwork(t, t.Context(), "a", "b")
		a := f.sites["a"]
		o := a.agent.o
		o.Peers = func() ([]Path, <-chan struct{}) { return []Path{{"b", "closed"}, {"b", "open"}}, nil }
		o.Dial = func(ctx context.Context, to Path) (net.Conn, int, error) {
			if to.Addr == "closed" {
				return nil, 0, syscall.ECONNREFUSED
			}
			return a.agent.o.Dial(ctx, to)
		}
		agent, err := NewAgent(o)
		if err != nil {
			t.Fatal(err)
		}
		go func() { _ = agent.Run(t.Context()) }()
		time.Sleep(time.Second)
		votes := make(chan *failover.Vote, 1)
		agent.RequestVotes(failover.Poll{}, func(_ string, v *failover.Vote) { votes <- v })
		if v := <-votes; v == nil || a.refused.Load() > 0 {
			t.Errorf("vote %v, %d refusals", v, a.refused.Load())
		}
		f.kill("b")
		time.Sleep(o.Interval)
		if a.lost.Load() == 0 || a.refused.Load() == 0 {
			t.Error("a death on both paths is not proven")
		}
	})
}

// A refusal at an address where the peer has never responded proves nothing. The peer may be alive
// at its old address (R14).
// Faults: M5 (dials refused)
func TestRefusalAtNewAddressIsIgnored(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newTestNetwork(t, t.Context(), "a", "b").sites["a"]
		o, moved := a.agent.o, make(chan struct{})
		o.Peers = func() ([]Path, <-chan struct{}) {
			select {
			case <-moved:
				return []Path{{"b", "new"}}, nil
			default:
				return []Path{{"b", "old"}}, moved
			}
		}
		var tried atomic.Bool
		o.Dial = func(ctx context.Context, to Path) (net.Conn, int, error) {
			if to.Addr == "old" {
				return a.agent.o.Dial(ctx, to)
			}
			tried.Store(true)
			return nil, 0, syscall.ECONNREFUSED
		}
		agent, err := NewAgent(o)
		if err != nil {
			t.Fatal(err)
		}
		go func() { _ = agent.Run(t.Context()) }()
		time.Sleep(time.Second)
		close(moved)
		time.Sleep(time.Second)
		if !tried.Load() || a.refused.Load() > 0 {
			t.Errorf("new address tried: %t, refusals told: %d", tried.Load(), a.refused.Load())
		}
	})
}
