package node

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"testing"
	"time"

	"repld/test/support/bubble"
	"repld/test/support/testenv"
)

// These tests hold R25 and R39 for clients of a standby, in simulated time.

// subscriber returns a client whose subscription is confirmed.
func (m *testNode) subscriber(t *testing.T, command string) *client {
	c := m.client(t)
	c.send(command)
	requireNoError(t, c.skipTo(":1", waitTimeout))
	return c
}

// countLines reads for a second, and counts the lines that begin with prefix.
func (c *client) countLines(prefix string) (n int, closed bool) {
	for {
		switch err := c.skipTo(prefix, time.Second); {
		case err == nil:
			n++
		case errors.Is(err, os.ErrDeadlineExceeded):
			return n, false
		default:
			return n, true
		}
	}
}

// A subscription on a standby gets exactly the messages that PUBLISH has counted it for. That also
// holds for the node's first subscription, and behind many UNSUBSCRIBEs.
func TestSubscriptionHoldsOnceCounted(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c, f, active, standby := forwardingCluster(t)
		publisher, subscriber := c.nodes[active].client(t), c.nodes[standby].client(t)
		publisher.ask("PUBLISH first earlier", ":0")
		time.Sleep(100 * time.Millisecond)
		for _, x := range []struct{ before, channel string }{
			{"", "first"},
			{strings.Repeat("UNSUBSCRIBE first\r\n", 300) + "PING\r\n", "second"},
		} {
			resume := f.stall()
			subscriber.send(x.before + "SUBSCRIBE " + x.channel)
			time.Sleep(10 * time.Millisecond)
			publisher.ask("PUBLISH "+x.channel+" hello", ":0")
			if err := subscriber.skipTo("", 10*time.Millisecond); err == nil {
				t.Errorf("%s: a confirmation has not waited for the active", x.channel)
			}
			resume()
			requireNoError(t, subscriber.skipTo("subscribe", 20*time.Millisecond))
			publisher.ask("PUBLISH "+x.channel+" counted", ":1")
			want := fmt.Sprintf("$%[1]d\r\n%[2]s\r\n:1\r\n*3\r\n$7\r\nmessage\r\n$%[1]d\r\n%[2]s\r\n$7\r\ncounted\r\n",
				len(x.channel), x.channel)
			got := make([]byte, len(want))
			if _, err := io.ReadFull(subscriber.r, got); err != nil || string(got) != want {
				t.Fatalf("got %q, %v; want %q", got, err, want)
			}
		}
	})
}

// Whenever the active falls silent, the message of a transaction that has succeeded reaches each of
// its subscribers once, or that subscriber is disconnected. No other subscriber is.
func TestCommittedMessageIsNotLostSilently(t *testing.T) {
	disconnected := 0
	step := time.Duration(testenv.Size(200, 50)) * time.Microsecond
	for after := time.Duration(0); after < 3*time.Millisecond; after += step {
		bubble.Run(t, after.String(), func(t *testing.T) { disconnected += testCommittedMessage(t, after) })
	}
	if disconnected == 0 {
		t.Error("no fault has hit a message")
	}
}

func testCommittedMessage(t *testing.T, after time.Duration) (disconnected int) {
	c, f, active, standby := forwardingCluster(t)
	var waiting, others []*client
	for _, m := range c.nodes {
		waiting = append(waiting, m.subscriber(t, "SUBSCRIBE result:2"), m.subscriber(t, "PSUBSCRIBE r*2"))
		others = append(others, m.subscriber(t, "SUBSCRIBE result:1 control"))
	}
	worker := c.nodes[standby].client(t)
	worker.ask(`EVAL "redis.call('set', 'k', 1) return redis.call('publish', 'result:1', 'x')" 0`, ":3")
	time.Sleep(10 * time.Millisecond)
	epoch := c.nodes[active].epoch()
	worker.send("MULTI\r\nSET k 2\r\nPUBLISH result:2 paid\r\nEXEC")
	time.Sleep(after)
	f.isolate(active, c.others(active)...)
	next := c.waitElected(epoch, active)
	requireNoError(t, worker.skipTo("*2", waitTimeout))
	f.heal()
	c.waitSettled(next)
	for i, subscriber := range waiting {
		n, closed := subscriber.countLines("paid")
		if n > 1 || (n == 0 && !closed) {
			t.Errorf("subscriber %d has %d messages; closed: %t", i, n, closed)
		}
		if closed {
			disconnected++
		}
	}
	for i, subscriber := range others {
		if n, closed := subscriber.countLines("x"); n != 1 || closed {
			t.Errorf("subscriber %d of another channel has %d messages; closed: %t", i, n, closed)
		}
	}
	return disconnected
}

// A record that cannot name all its channels costs every subscriber its connection, if the node
// lacks its messages.
func TestUnnamedChannelsDisconnectAll(t *testing.T) {
	disconnected := false
	for after := time.Millisecond / 2; !disconnected && after < 3*time.Millisecond; after += 200 * time.Microsecond {
		bubble.Run(t, after.String(), func(t *testing.T) {
			c, f, active, standby := forwardingCluster(t)
			subscriber, worker := c.nodes[standby].subscriber(t, "SUBSCRIBE last"), c.nodes[standby].client(t)
			worker.ask("INCR n", ":1")
			epoch := c.nodes[active].epoch()
			worker.send(`EVAL "redis.call('publish', string.rep('x', 300000), '') ` +
				`redis.call('publish', 'last', 'paid') return redis.call('incr', 'n')" 0`)
			time.Sleep(after)
			f.isolate(active, c.others(active)...)
			defer f.heal()
			c.waitElected(epoch, active)
			requireNoError(t, worker.skipTo(":2", waitTimeout))
			time.Sleep(time.Second)
			var n int
			if n, disconnected = subscriber.countLines("paid"); n != 1 && !disconnected {
				t.Errorf("the subscriber has %d messages, and is still connected", n)
			}
		})
	}
	if !disconnected {
		t.Error("no fault has hit the messages")
	}
}

// A switchover loses no message of a write and disconnects nobody, even if the standbys need
// several polls for the last ones.
func TestSwitchoverKeepsCommittedMessages(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c, _, active, standby := forwardingCluster(t)
		var subscribers []*client
		for _, m := range c.nodes {
			subscribers = append(subscribers, m.subscriber(t, "SUBSCRIBE results"))
		}
		worker := c.nodes[standby].client(t)
		targets := []string{c.others(active)[1], standby, active}
		for i, to := range targets {
			worker.ask(`EVAL "for i = 1, 3 do redis.call('publish', 'other', string.rep('x', 1100000)) end `+
				`redis.call('publish', 'results', 'paid') return redis.call('incr', 'n')" 0`, fmt.Sprint(":", i+1))
			c.switchOverTo(to)
			time.Sleep(time.Second)
		}
		for i, subscriber := range subscribers {
			if n, closed := subscriber.countLines("paid"); n != len(targets) || closed {
				t.Errorf("subscriber %d has %d messages; closed: %t", i, n, closed)
			}
		}
	})
}

// remoteClient returns a client of the node's forwarding listener.
func (m *testNode) remoteClient(t *testing.T) *client {
	s := listenUnix(t)
	go func() { _ = m.server.ServeAsActive(s.Listener, false) }() // until the node stops
	conn, err := s.dial(t.Context(), lanDelay)
	requireNoError(t, err)
	t.Cleanup(func() { _ = conn.Close() })
	return &client{t, conn, bufio.NewReader(conn)}
}

// A node that reaches no active answers the clients of its forwarding listener and then closes
// them. Its socket stays open, and a failover closes nothing on the other nodes.
func TestCutOffNodeClosesRemoteClients(t *testing.T) {
	for _, role := range []string{"active", "standby"} {
		bubble.Run(t, role, func(t *testing.T) {
			c, f, name, standby := forwardingCluster(t)
			if role == "standby" {
				name = standby
			}
			m := c.nodes[name]
			idle, busy, blocked, local := m.remoteClient(t), m.remoteClient(t), m.remoteClient(t), m.client(t)
			elsewhere := c.nodes[c.others(name)[0]].remoteClient(t)
			busy.ask("INCR n", ":1")
			elsewhere.ask("INCR n", ":2")
			blocked.send("BLPOP jobs 0")
			reader := m.remoteClient(t)
			reader.send("XREAD BLOCK 0 STREAMS s 0")
			time.Sleep(time.Second)
			f.isolate(name, c.others(name)...)
			const sent = 8
			for range sent {
				busy.send("INCR lost")
				time.Sleep(time.Second)
			}
			time.Sleep(20 * time.Second)
			if n, closed := busy.countLines("-"); n != sent || !closed {
				t.Errorf("%d of %d commands are refused; closed: %t", n, sent, closed)
			}
			late := m.remoteClient(t)
			late.send("BLPOP jobs 0\r\nGET n")
			// A standby cannot know whether its pop was served, and so has no reply for it (R13).
			pops := map[string]int{"active": 1}
			for waiting, refusals := range map[*client]int{idle: 0, blocked: pops[role], reader: 1, late: 2} {
				if n, closed := waiting.countLines("-"); n != refusals || !closed {
					t.Errorf("a client has %d of %d refusals; closed: %t", n, refusals, closed)
				}
			}
			retrying := m.remoteClient(t)
			retrying.send("INCR lost")
			requireNoError(t, retrying.skipTo("-READONLY", time.Second))
			_, _ = io.WriteString(retrying.conn, "INCR lost\r\n") // it may be closed already
			if n, closed := retrying.countLines("-"); n != 0 || !closed {
				t.Errorf("a retry has met the same node %d times; closed: %t", n, closed)
			}
			elsewhere.ask("INCR n", ":3")

			f.heal()
			c.waitSettled(c.waitElected(0, name))
			time.Sleep(time.Second)
			local.ask("INCR n", ":4")
			m.remoteClient(t).ask("INCR n", ":5")
		})
	}
}

// A former active that never hears of its successor closes the clients that it does not forward,
// so that even one which only reads asks a Sentinel again.
func TestCutOffActiveClosesItsReaders(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c, f := newAutoCluster(t, func(_ string, o *Options) {
			o.StandbyReads = true
			useDefaultHeartbeats(o)
		})
		c.start()
		active := c.waitElected(0)
		c.waitSettled(active)
		m := c.nodes[active]
		reader := m.client(t)
		reader.ask("EXISTS k", ":0")
		f.isolate(active, c.others(active)...)
		defer f.heal()
		limit := m.o.Failover.StepDown + m.server.ForwardWait() + 2*time.Second
		if err := reader.skipTo("", limit); !errors.Is(err, io.EOF) {
			t.Errorf("the reader got %v, want a closed connection", err)
		}
	})
}
