package membudget

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// modelClient sends one request, whose command then needs a record or a reply.
type modelClient struct {
	account     *Account
	input, work Charge
	size        int
	step        int // 0: asks for input, 1: asks for the work, 2: holds everything
	gone        chan struct{}
	left        bool
	stalled     atomic.Bool

	waiter       *waiter
	waitingSince time.Time
	activeAt     time.Time // when it last read, or its request waited
}

func (c *modelClient) Stalled() bool { return c.stalled.Load() }
func (c *modelClient) Evict(int64)   {} // see model.check

func (c *modelClient) leave() {
	if !c.left {
		c.left = true
		close(c.gone)
	}
}

// model drives a budget with one event at a time.
type model struct {
	t       *testing.T
	b       *Budget
	random  *rand.Rand
	clients []*modelClient
	refused int
}

func (m *model) arrive(size int, work Part) {
	c := &modelClient{size: size, gone: make(chan struct{}), activeAt: time.Now()}
	c.account = m.b.Open(c)
	c.input, c.work = c.account.NewCharge(Input), c.account.NewCharge(work)
	m.clients = append(m.clients, c)
}

// advance takes the next step of c, as a session does.
func (m *model) advance(c *modelClient) {
	if c.waiter != nil || c.left {
		return
	}
	c.waitingSince = time.Now()
	switch c.step {
	case 0:
		c.waiter = m.b.enqueue(&c.input, c.gone, Need{Bytes: 2 * c.size, Later: 4 * c.size})
	case 1:
		c.input.Set(c.size)
		c.waiter = m.b.enqueue(&c.work, c.gone, Need{Bytes: 5 * c.size})
	default:
		m.remove(c)
	}
	c.step++
}

func (m *model) remove(c *modelClient) {
	c.account.Close()
	m.clients = slices.DeleteFunc(m.clients, func(other *modelClient) bool { return other == c })
}

func (m *model) passTime() {
	<-time.After(tickInterval)
	synctest.Wait()
}

func (m *model) randomEvent() {
	event := m.random.IntN(20)
	if event < 4 || len(m.clients) == 0 {
		sizes := []int{64 << 10, 200 << 10, mib, 4 * mib, 8 * mib, 12 * mib}
		m.arrive(sizes[m.random.IntN(len(sizes))], []Part{Records, Output}[m.random.IntN(2)])
		return
	}
	switch c := m.clients[m.random.IntN(len(m.clients))]; {
	case event < 7:
		m.passTime()
	case event == 7:
		c.stalled.Store(!c.stalled.Load())
	case event == 8:
		c.leave()
	case c.left && c.waiter == nil:
		m.remove(c)
	case !c.stalled.Load() || c.step < 2:
		m.advance(c)
	}
}

// check delivers the answers of the budget, and checks its promises.
func (m *model) check() {
	if u := m.b.Usage(); u.Used() > u.Working {
		m.t.Fatalf("beyond the bound: %+v", u)
	}
	for _, c := range slices.Clone(m.clients) {
		if !c.stalled.Load() || (c.waiter != nil && c.waiter.charge == &c.input && time.Since(c.waitingSince) > 0) {
			c.activeAt = time.Now()
		}
		if c.account.Evicted() && !c.left {
			if since := time.Since(c.activeAt); since < maxStall {
				m.t.Fatalf("a client was evicted %v after it read or was held back", since)
			}
			defer c.leave()
		}
		if c.waiter != nil && len(c.waiter.result) > 0 {
			err := <-c.waiter.result
			c.waiter = nil
			if err != nil {
				m.refused++
				m.remove(c)
				m.check()
				return
			}
			if c.left {
				m.t.Fatal("memory was granted to a client that has left")
			}
		}
		if c.waiter != nil && time.Since(c.waitingSince) > maxWait {
			m.t.Fatalf("a wait has lasted %v", time.Since(c.waitingSince))
		}
	}
	waits := func(c *modelClient) bool { return c.waiter != nil }
	canFree := func(c *modelClient) bool { return c.left || (c.waiter == nil && c.step > 0) }
	if slices.ContainsFunc(m.clients, waits) && !slices.ContainsFunc(m.clients, canFree) {
		m.t.Fatalf("only waiters hold memory: %+v", m.b.Usage())
	}
}

// runModel runs test for many seeds. A seed is replayed with RUN='Name/seed=N$'.
func runModel(t *testing.T, test func(*model)) {
	for seed := range uint64(100) {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				test(&model{t: t, b: newSmall(), random: rand.New(rand.NewPCG(seed, 0))})
			})
		})
	}
}

// R29: the promises of decide hold for any order of arrivals, grants, reads, stalls and departures.
func TestPressureModel(t *testing.T) {
	runModel(t, func(m *model) {
		for range 1000 {
			m.randomEvent()
			m.check()
		}
	})
}

// R29: writes that each fit alone all succeed, in whichever order they proceed.
func TestSimultaneousWritesAllComplete(t *testing.T) {
	runModel(t, func(m *model) {
		for range 30 {
			m.arrive((1+m.random.IntN(9*16))<<16, Records)
		}
		for len(m.clients) > 0 {
			m.advance(m.clients[m.random.IntN(len(m.clients))])
			m.check()
		}
		if m.refused > 0 {
			m.t.Errorf("%d were refused", m.refused)
		}
	})
}

// R29: requests whose size was not known in advance can still block each other.
func TestDeadlockEndsAtOnce(t *testing.T) {
	for name, c := range map[string]struct {
		more int64
		want []verdict
	}{
		"the last eighth suffices": {30, []verdict{grantException, wait}},
		"it does not":              {35, []verdict{wait, refuse}},
	} {
		waiter := claim{account: new(Account), more: c.more * mib, held: 15 * mib, input: 15 * mib}
		s := snapshot{totals: totals{working: 64 * mib, used: 30 * mib, input: 30 * mib}, waiters: []claim{waiter, waiter}}
		if got := decide(s).verdicts; !slices.Equal(got, c.want) {
			t.Errorf("%s: %v", name, got)
		}
	}
}

// forwardedCommand takes its memory on two nodes in the order of package server.
type forwardedCommand struct {
	standby, active *Account
	steps           []func() *waiter
	waiter          *waiter // of the last step
}

func newForwardedCommand(standby, active *Budget, request, reply int) *forwardedCommand {
	c := &forwardedCommand{standby: standby.Open(nil), active: active.Open(nil)}
	take := func(a *Account, p Part, n Need) {
		charge := a.NewCharge(p)
		c.steps = append(c.steps, func() *waiter { return a.b.enqueue(&charge, nil, n) })
	}
	if request > 0 {
		take(c.standby, Input, Need{Bytes: 2 * request, Later: 4 * request})
		take(c.active, Input, Need{Bytes: 2 * request, Later: 4 * request})
	}
	take(c.active, Output, Need{Bytes: 4*request + reply})
	if reply > 0 {
		take(c.standby, Output, Need{Bytes: reply, Answer: true})
	}
	return c
}

func (c *forwardedCommand) waits() bool { return c.waiter != nil && len(c.waiter.result) == 0 }

// advance takes the next step, and reports whether the command is answered.
func (c *forwardedCommand) advance(t *testing.T) bool {
	if w := c.waiter; w != nil {
		if err := <-w.result; err != nil {
			t.Fatal(err)
		}
		w.charge.Set(w.need.Bytes)
	}
	if len(c.steps) == 0 {
		c.active.Close()
		c.standby.Close()
		return true
	}
	c.waiter, c.steps = c.steps[0](), c.steps[1:]
	return false
}

// R29: two nodes never wait for each other, in whichever order reads and writes proceed.
func TestForwardedCommandsAllComplete(t *testing.T) {
	runModel(t, func(m *model) {
		standby, active := m.b, newSmall()
		var open []*forwardedCommand
		for range 40 {
			reply := (4 + m.random.IntN(4)) * mib
			read := newForwardedCommand(standby, active, 0, reply)
			write := newForwardedCommand(standby, active, mib, m.random.IntN(2)*reply)
			open = append(open, read, write)
		}
		for len(open) > 0 {
			ready := slices.DeleteFunc(slices.Clone(open), (*forwardedCommand).waits)
			if u := standby.Usage(); len(ready) == 0 || u.Used() > u.Working {
				m.t.Fatalf("%d can proceed: standby %+v, active %+v", len(ready), u, active.Usage())
			}
			if c := ready[m.random.IntN(len(ready))]; c.advance(m.t) {
				open = slices.DeleteFunc(open, func(o *forwardedCommand) bool { return o == c })
			}
		}
	})
}
