package heartbeat

import (
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// R14: only a refusal with no connection left proves a death, and none does behind a proxy.
func TestProofOfDeath(t *testing.T) {
	for e, want := range map[evidence]bool{
		{}:                             false,
		{refused: true}:                true,
		{refused: true, inbound: 1}:    false,
		{refused: true, session: true}: false,
		{refused: true, proxied: true}: false,
	} {
		if got := e.provesDeath(); got != want {
			t.Errorf("%+v: proof is %t", e, got)
		}
	}
}

// R14: the proof waits for the last connection, and then follows within a simulated millisecond.
func TestProofFollowsLastConnection(t *testing.T) {
	for _, last := range []string{"heartbeats", "session"} {
		synctest.Test(t, func(t *testing.T) {
			f := newTestNetwork(t, t.Context(), "a", "b")
			a := f.sites["a"]
			var session atomic.Bool
			session.Store(last == "session")
			a.agent.o.HasSession = func(string) bool { return session.Load() }
			near, far := net.Pipe()
			if last == "heartbeats" {
				go a.agent.Serve("b", near)
			}
			go func() { _ = a.agent.Run(t.Context()) }()
			time.Sleep(time.Second)
			f.kill("b")
			time.Sleep(40 * time.Millisecond)
			if a.refused.Load() > 0 {
				t.Errorf("%s: proof although the connection is open", last)
			}
			session.Store(false)
			_ = far.Close()
			time.Sleep(time.Millisecond)
			synctest.Wait()
			if a.refused.Load() == 0 {
				t.Errorf("%s: no proof after the connection has ended", last)
			}
		})
	}
}
