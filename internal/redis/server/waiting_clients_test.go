package server

import (
	"context"
	"strings"
	"testing"
	"time"

	"repld/internal/redis/acl"
	"repld/internal/redis/backend"
	"repld/test/support/bubble"
)

// obstacles has the ways to make the commands of a standby's clients wait.
var obstacles = map[string]func(*simulatedPair){
	"no active": func(p *simulatedPair) { p.unreachable.Store(true) },
	"gate":      func(p *simulatedPair) { p.gate.Store(&backend.Gate{Held: true}) },
	"refusal":   func(p *simulatedPair) { p.refuse(backend.NoReplicasError()) },
	"frozen":    func(p *simulatedPair) { p.refuse(backend.ErrFrozen) },
}

func (p *simulatedPair) refuse(err error) {
	p.state.set(func(f *fakeBackend) { f.knobs.refuse = err })
}

func (p *simulatedPair) removeObstacles() {
	p.unreachable.Store(false)
	p.gate.Store(nil)
	p.refuse(nil)
}

const fleetSize = 100

// startFleet has each of many clients of the standby send line.
func (p *simulatedPair) startFleet(line string) (clients []*peer) {
	for range fleetSize {
		c := p.connect(p.standby)
		c.send(line + "\r\n")
		clients = append(clients, c)
	}
	passTime(100 * time.Millisecond)
	return clients
}

// expectCheapWait checks that the clients in BLPOP wait at the cost of one, and that all of them
// reach the active soon after the obstacle is gone.
func (p *simulatedPair) expectCheapWait(workers []*peer) {
	p.checks.Store(0)
	passTime(100 * time.Millisecond)
	if n := p.checks.Load(); n == 0 || n >= fleetSize {
		p.t.Errorf("%d waiting clients made %d attempts", fleetSize, n)
	}
	p.removeObstacles()
	passTime(200 * time.Millisecond)
	producer := p.connect(p.active)
	producer.send("RPUSH jobs" + strings.Repeat(" job", fleetSize) + "\r\nLLEN jobs\r\n")
	producer.expectPrefixes(":", ":0")
	for _, w := range workers {
		w.expectPrefixes(`["jobs" "job"]`)
	}
}

func TestWaitingClientsDoNotPoll(t *testing.T) {
	for name, obstruct := range obstacles {
		bubble.Run(t, name, func(t *testing.T) {
			p := newSimulatedPair(t)
			obstruct(p)
			p.expectCheapWait(p.startFleet("BLPOP jobs 0"))
		})
	}
	bubble.Run(t, "lost answer", func(t *testing.T) {
		p := newSimulatedPair(t)
		workers := p.startFleet("BLPOP jobs 0")
		p.unreachable.Store(true)
		for _, s := range p.standby.sessions() {
			s.fwd.awaited.Load().Abort()
		}
		bubble.Settle()
		p.expectCheapWait(workers)
	})
}

// R12, R25: neither a timeout nor the close of a client waits for that client's turn.
func TestWaitEndsOutOfTurn(t *testing.T) {
	for name, obstruct := range obstacles {
		bubble.Run(t, name, func(t *testing.T) {
			p := newSimulatedPair(t)
			obstruct(p)
			began := time.Now()
			writers := p.startFleet("INCR n")
			for _, c := range append(p.startFleet("INCR n"), p.startFleet("BLPOP jobs 0")...) {
				_ = c.conn.Close()
			}
			passTime(100 * time.Millisecond)
			// A frozen fakeBackend also refuses the query for the outcome of a pop.
			if n := len(p.standby.sessions()); n != fleetSize && name != "frozen" {
				t.Errorf("%d sessions, want %d", n, fleetSize)
			}
			for _, c := range writers {
				c.expectPrefixes("-")
			}
			if took := time.Since(began); took > simulatedWait+100*time.Millisecond {
				t.Errorf("the last write was refused after %s", took)
			}
		})
	}
}

// R14: only an active that has seen the keys reports a timeout. A pop that is refused until after
// its own times out once the active accepts it, or else gets the refusal.
func TestRefusedPopDoesNotTimeOut(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		p := newSimulatedPair(t)
		p.refuse(backend.NoReplicasError())
		began := time.Now()
		for _, w := range p.startFleet("BLPOP jobs 0.3") {
			w.expectPrefixes("-NOREPLICAS")
		}
		if took := time.Since(began); took > simulatedWait+500*time.Millisecond {
			t.Errorf("the last pop was refused after %s", took)
		}

		workers := p.startFleet("BLPOP jobs 0.3")
		time.Sleep(simulatedWait / 2)
		p.refuse(nil)
		for _, w := range workers {
			w.expectPrefixes("nil")
		}

		p.refuse(backend.UnconfirmedError(1)) // some workers exit on an error
		for _, w := range p.startFleet("BLPOP jobs 0.3") {
			w.expectClosed()
		}
	})
}

// pairUsers is a [UserGroup] whose changes succeed once the active of a pair can be reached.
type pairUsers struct{ *simulatedPair }

func (pairUsers) Leased() bool                    { return true }
func (pairUsers) AwaitLease(context.Context) bool { return true }

func (u pairUsers) Change(_ context.Context, _ string, _ *acl.User, names, _ []string, awaitRetry func() bool) (int, error) {
	for u.unreachable.Load() {
		u.checks.Add(1)
		if !awaitRetry() {
			return 0, backend.MasterDownError()
		}
	}
	return len(names), nil
}

func TestWaitingUserChangesDoNotPoll(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		p := newSimulatedPair(t)
		p.standby = newUnlistenedServer(t, Options{Backend: newFake(t), ReplicatedUsers: true, Users: pairUsers{p}})
		p.unreachable.Store(true)
		clients := p.startFleet("ACL DELUSER u")
		if n := p.checks.Load(); n < fleetSize || n >= 2*fleetSize {
			t.Errorf("%d waiting clients made %d attempts", fleetSize, n)
		}
		p.removeObstacles()
		for _, c := range clients {
			c.expectPrefixes(":1")
		}
	})
}
