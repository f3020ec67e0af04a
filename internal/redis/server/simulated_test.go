package server

import (
	"context"
	"errors"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"repld/internal/base/membudget"
	"repld/internal/kv"
	"repld/internal/redis/backend"
	"repld/internal/redis/forward"
	"repld/test/support/bubble"
	"repld/test/support/memnet"
)

// simulatedPair is an active and a standby that forwards to it, in a bubble.
type simulatedPair struct {
	link            *memnet.Conn // the standby's end
	t               *testing.T
	state           *fakeBackend // of the active
	active, standby *Server
	mux             *forward.Mux

	unreachable atomic.Bool
	gate        atomic.Pointer[backend.Gate] // of the active
	checks      atomic.Int64                 // of the two above
}

const (
	simulatedLatency = 3 * time.Millisecond
	simulatedWait    = 5 * time.Second // Options.ForwardWait
)

func newSimulatedPair(t *testing.T) *simulatedPair {
	return newSimulatedPairWith(t, pairOptions{})
}

type pairOptions struct {
	active, standby *membudget.Budget
}

func newSimulatedPairWith(t *testing.T, o pairOptions) *simulatedPair {
	p := &simulatedPair{t: t, state: newFake(t)}
	near, far := simulatedPipe(simulatedLatency)
	t.Cleanup(near.Break)
	p.link = near
	p.mux = forward.NewMux(near, forward.MuxOptions{Memory: o.standby})
	p.active = newUnlistenedServer(t, Options{Backend: p.state, Reshard: p, Memory: o.active})
	p.standby = newUnlistenedServer(t, Options{Backend: newFake(t), Forward: p, Memory: o.standby})
	go func() { // the clients notice any error
		_ = forward.ServeMux(far, forward.MuxOptions{Memory: o.active}, func(c *forward.Channel) {
			_ = p.active.ServeForwarded(c, "b")
		})
	}()
	return p
}

func newUnlistenedServer(t *testing.T, o Options) *Server {
	o.ForwardWait = simulatedWait
	o.StateVersion = stateVersion(kv.LatestVersion)
	s, err := New(o)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = s.Close() })
	publishWhenApplied(s)
	return s
}

func simulatedPipe(latency time.Duration) (near, far *memnet.Conn) {
	addr := memnet.Addr{Kind: "unix", Name: "socket"}
	delay := func(int) time.Duration { return latency }
	return memnet.Pipe(addr, addr, delay, delay)
}

// connect returns a new client of s.
func (p *simulatedPair) connect(s *Server) *peer {
	near, far := simulatedPipe(0)
	s.startSession(far, false, false)
	return peerOf(p.t, near)
}

func (p *simulatedPair) Active() bool              { return false }
func (p *simulatedPair) IsStaleLink(net.Conn) bool { return false }
func (p *simulatedPair) Changed() <-chan struct{}  { return nil }

func (p *simulatedPair) Open(context.Context) (net.Conn, error) {
	p.checks.Add(1)
	if p.unreachable.Load() {
		return nil, errors.New("no active")
	}
	c, err := p.mux.Open()
	return c, err
}

func (p *simulatedPair) Gate() *backend.Gate {
	p.checks.Add(1)
	return p.gate.Load()
}

func (p *simulatedPair) Handle(context.Context, []byte) (reply, data []byte) { return nil, nil }

// passTime lets simulated time pass.
func passTime(d time.Duration) {
	time.Sleep(d)
	bubble.Settle()
}

// expectPrefixes checks how each of the next replies begins.
func (p *peer) expectPrefixes(prefixes ...string) {
	p.t.Helper()
	for _, want := range prefixes {
		if got := p.reply(); !strings.HasPrefix(got, want) {
			p.t.Fatalf("got %.200s, want %s", got, want)
		}
	}
}
