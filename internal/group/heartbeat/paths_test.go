package heartbeat

import (
	"context"
	"net"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"repld/failover"
)

// TestOnePathProvesNoDeath: while a peer answers on one path, refusals on another are not told, and polls go the way that works (R14).
func TestOnePathProvesNoDeath(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFabric(t, t.Context(), "a", "b")
		a := f.sites["a"]
		o := a.agent.o
		o.Paths = func(string) int { return 2 }
		o.Dial = func(ctx context.Context, peer string, path int) (net.Conn, error) {
			if path == 0 {
				return nil, syscall.ECONNREFUSED
			}
			return f.dial(ctx, "a", peer)
		}
		agent, err := NewAgent(o)
		if err != nil {
			t.Fatal(err)
		}
		go func() { _ = agent.Run(t.Context()) }()
		time.Sleep(time.Second)
		votes := make(chan *failover.Vote, 1)
		agent.Poll(failover.Poll{}, func(_ string, v *failover.Vote) { votes <- v })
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
