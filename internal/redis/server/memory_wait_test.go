package server

import (
	"fmt"
	"io"
	"net"
	"strings"
	"testing"
	"time"

	"repld/internal/base/membudget"
	"repld/internal/redis/forward"
	"repld/test/support/bubble"
)

// occupy takes n bytes of a budget for something that is never evicted.
func occupy(b *membudget.Budget, n int) *membudget.Charge {
	c := b.Open(nil).NewCharge(membudget.Scripts)
	c.Set(n)
	return &c
}

// R29: requests are admitted only so far that their records still fit.
func TestSimultaneousLargeWritesTakeTurns(t *testing.T) {
	withBudget(t, func(t *testing.T, b *budgeted) {
		b.others.Set(4 * mib)
		var producers []*peer
		for i := range 12 {
			producers = append(producers, b.connect(encode("RPUSH", fmt.Sprint(i), strings.Repeat(value100k, 4))))
		}
		if u := b.usage(); u.Input > int64(len(producers))*smallRequest {
			t.Errorf("waiting requests hold more than their beginnings: %+v", u)
		}
		began := time.Now()
		b.others.Set(0)
		for _, p := range producers {
			p.expectPrefixes(":1")
		}
		if took := time.Since(began); took > time.Second {
			t.Errorf("took %v", took)
		}
	})
}

// R25: a command is not executed if its client leaves while it waits for memory.
func TestWaitForMemoryEndsWhenClientLeaves(t *testing.T) {
	pop, push := "LPOP jobs\r\n", encode("RPUSH", "jobs", value100k+value100k)
	for name, c := range map[string]struct {
		request                 string
		forwarded, standbyShort bool
	}{
		"reply":               {pop, false, false},
		"record":              {"RPUSH jobs" + strings.Repeat(" x", 200) + "\r\n", false, false},
		"forwarded reply":     {pop, true, false},
		"forwarded request":   {push, true, false},
		"room on the standby": {pop, true, true},
	} {
		bubble.Run(t, name, func(t *testing.T) {
			o := pairOptions{active: smallBudget(), standby: smallBudget()}
			p := newSimulatedPairWith(t, o)
			producer := p.connect(p.active)
			producer.args("RPUSH", "jobs", value100k+value100k)
			node, short := p.active, o.active
			if c.forwarded {
				node = p.standby
			}
			if c.standbyShort {
				short = o.standby
			}
			others := occupy(short, 3600<<10)
			near, far := simulatedPipe(0)
			node.startSession(far, false, false)
			sendUnread(t, near, c.request)
			passTime(time.Second)
			waiting := short.Usage().Waiting
			_ = near.Close()
			passTime(time.Second)
			if u := short.Usage(); waiting != 1 || u.Waiting != 0 {
				t.Errorf("%d waited before the close, and %d after it", waiting, u.Waiting)
			}
			others.Set(0)
			passTime(time.Second)
			expect(t, producer.pipeline("LLEN jobs"), ":1")
		})
	}
}

// halfClosedConn is a connection whose client has sent input and closed its sending side.
type halfClosedConn struct {
	net.Conn
	input io.Reader
}

func (c halfClosedConn) Read(b []byte) (int, error) { return c.input.Read(b) }

// R25: sending a large request and asking for room are no waits, so a half-close drops nothing.
func TestHalfCloseKeepsLargeForwardedCommands(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		p := newSimulatedPairWith(t, pairOptions{active: smallBudget(), standby: smallBudget()})
		near, far := simulatedPipe(0)
		input := strings.NewReader(encode("RPUSH", "jobs", value100k+value100k) + "LPOP jobs\r\n")
		p.standby.startSession(halfClosedConn{far, input}, false, false)
		peerOf(t, near).expectPrefixes(":1", `"xxx`)
	})
}

// R29: a standby has the memory for an answer before the command takes effect.
func TestAnswersWithEffectsStayWithinBudget(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		budget := smallBudget()
		p := newSimulatedPairWith(t, pairOptions{standby: budget})
		p.storeLargeValue()
		const clients = 40
		var conns []net.Conn
		for range clients {
			nc, far := net.Pipe()
			go p.standby.startSession(far, false, true)
			sendUnread(t, nc, "MULTI\r\nINCR n\r\nGET large\r\nEXEC\r\n")
			conns = append(conns, nc)
		}
		passTime(time.Second)
		if u := budget.Usage(); u.Used() > u.Working || u.Waiting == 0 {
			t.Errorf("%+v", u)
		}
		for _, nc := range conns {
			go func() { _, _ = io.Copy(io.Discard, nc) }() // until the server closes
		}
		passTime(time.Second)
		expect(t, p.connect(p.active).pipeline("GET n"), fmt.Sprintf(`"%d"`, clients))
	})
}

// R29: a write whose reply the standby cannot hold has no effect, and works in parts.
func TestWriteWithoutRoomGetsOOM(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		p := newSimulatedPairWith(t, pairOptions{standby: smallBudget()})
		p.storeLargeValue()
		c := p.connect(p.standby)
		for _, part := range []struct {
			keys int
			want string
		}{{20, "-" + errNoRoom.Error()}, {4, "[:1"}} {
			c.send("MULTI\r\nINCR n\r\nMGET" + strings.Repeat(" large", part.keys) + "\r\nEXEC\r\n")
			c.expectPrefixes("+OK", "+QUEUED", "+QUEUED", part.want)
		}
	})
}

// R29: a pop that finds its element gone after the wait for room does not keep the room.
func TestBlockedPopReturnsItsRoom(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		budget := smallBudget()
		p := newSimulatedPairWith(t, pairOptions{active: smallBudget(), standby: budget})
		producer, worker := p.connect(p.active), p.connect(p.standby)
		job := strings.Repeat("x", 2*forward.FreeRoom)
		producer.args("RPUSH", "jobs", job)
		others := occupy(budget, 3600<<10)
		worker.send("BLPOP jobs 0\r\n")
		passTime(time.Second)
		expect(t, producer.pipeline("DEL jobs"), ":1")
		others.Set(0)
		passTime(2 * maxBlockedRoom)
		if u := budget.Usage(); u.Output > 0 || u.Waits != 1 {
			t.Errorf("%+v", u)
		}
		if u := p.active.opts.Memory.Usage(); u.Output > 0 {
			t.Errorf("on the active: %+v", u)
		}
		producer.args("RPUSH", "jobs", job)
		worker.expectPrefixes(`["jobs"`)
	})
}

// R29: a worker that reads only after it has sent its pipeline keeps its job while the node does
// not read the rest.
func TestClientWhoseRequestWaitsIsNotEvicted(t *testing.T) {
	withBudget(t, func(t *testing.T, b *budgeted) {
		b.connect(encode("RPUSH", "jobs", value100k)).expectPrefixes(":1")
		passTime(3 * time.Second)
		b.others.Set(3 * mib)
		worker := b.connect("LPOP jobs\r\n", encode("SET", "result", strings.Repeat(value100k, 5)))
		passTime(6 * time.Second)
		b.others.Set(4 * mib)
		passTime(8 * time.Second)
		if u := b.usage(); u.Waiting != 1 || u.Evictions != 0 {
			t.Errorf("%+v", u)
		}
		b.others.Set(0)
		worker.expectPrefixes(`"xxx`, "+OK")
	})
}

// R21: whatever the active executes and cannot undo is an effect of a forwarded transaction.
func TestEffectsOfForwardedTransaction(t *testing.T) {
	for command, want := range map[string]string{"CONFIG SET slowlog-max-len 7": "[+OK", "SCRIPT FLUSH": "[+OK", "PING": "-OOM"} {
		bubble.Test(t, func(t *testing.T) {
			p := newSimulatedPairWith(t, pairOptions{standby: smallBudget()})
			p.storeLargeValue()
			c := p.connect(p.standby)
			c.send("MULTI\r\n" + command + "\r\nMGET" + strings.Repeat(" large", 16) + "\r\nEXEC\r\n")
			c.expectPrefixes("+OK", "+QUEUED", "+QUEUED", want)
		})
	}
}
