package server

import (
	"context"
	"errors"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"repld/internal/redis/commands"
	"repld/internal/redis/forward"
	"repld/test/support/bubble"
)

func TestAgentAnswersLikeTheActive(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		n := newAgentNode(t, Options{RedisVersion: "7.4.1"})
		_, connect := newTestAgent(t, n.stream("root"))
		c := connect()
		for line, want := range map[string]string{
			"HELLO": `"7.4.1"`, "HELLO 2": `"role" "master"`, "INFO replication": "role:master", "ROLE": `["master"`,
			"ACL WHOAMI": `"root"`, "CLIENT SETINFO lib-name x": "+OK", "CLIENT NO-EVICT ON": "+OK", "COMMAND INFO get": `"get"`,
			"CONFIG GET maxclients": "10000", "PUBSUB NUMPAT": ":0", "CLUSTER SLOTS": "cluster support disabled",
			"JSON.GET k":           "-ERR unknown command",
			"CONFIG SET timeout 1": "connect to a node, or use replctl",
			"SHUTDOWN":             "-NOPERM an agent", "REPLD.LINKS 1 x": "-NOPERM an agent",
			"REPLD.RECEIPTS ON": "put REPLD.RECEIPT before",
		} {
			if got := c.do(line); !strings.Contains(got, want) {
				t.Errorf("%s: got %.200s, want %s", line, got, want)
			}
		}
		expectStarts(t, c.pipeline("MULTI", "COMMAND COUNT", "CLIENT SETNAME me", "INCR n", "EXEC")[4:], "[:")
		if list := n.client("root").do("CLIENT LIST"); !strings.Contains(list, "lib-name=repld-agent lib-ver=test") {
			t.Errorf("the node does not show the agent: %s", list)
		}
	})
}

func TestAgentShowsTheSlowLogOfTheActive(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		n := newAgentNode(t, Options{})
		agent, connect := newTestAgent(t, n.stream("root"))
		c := connect()
		n.state.done <- func() { time.Sleep(time.Second) } // delays only the next reply
		expect(t, c.pipeline("INCR n"), ":1")
		expect(t, c.pipeline("SLOWLOG LEN"), ":0")
		n.slowlog.Threshold.Store(0)
		c.do("INCR counted")
		if got := c.do("SLOWLOG GET"); !strings.Contains(got, "counted") || agent.slowlog.IsSlow(time.Hour) {
			t.Errorf("got %s, or the agent has a slow log too", got)
		}
		_, connect = newTestAgent(t, n.stream("app"))
		expectStarts(t, connect().pipeline("SLOWLOG GET"), "-NOPERM this user")
		expectStarts(t, c.pipeline("SLOWLOG RESET"), "-NOPERM an agent")
	})
}

func TestAgentLogins(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		agent, _ := newTestAgent(t, newAgentNode(t, Options{}).stream("app"))
		connect := func() *peer {
			near, far := simulatedPipe(0)
			agent.startSession(far, true, true)
			return peerOf(t, near)
		}
		expectStarts(t, connect().pipeline("AUTH any", "GET k"), "-WRONGPASS", "-NOAUTH")
		if err := agent.SetAgentLogins([]AgentLogin{{"app", "old"}, {"app", "new"}}); err != nil {
			t.Fatal(err)
		}
		for login, want := range map[string]string{
			"AUTH new": "nil", "AUTH app new": "nil", "HELLO 2 AUTH default new": "nil",
			"AUTH wrong": "-NOAUTH", "AUTH root new": "-NOAUTH", "AUTH agent new": "-NOAUTH", "RESET": "-NOAUTH",
		} {
			expectStarts(t, connect().pipeline(login, "GET k")[1:], want)
		}
		old, current := connect(), connect()
		expect(t, []string{old.do("AUTH old"), current.do("AUTH new")}, "+OK", "+OK")
		if err := agent.SetAgentLogins([]AgentLogin{{"app", "new"}}); err != nil {
			t.Fatal(err)
		}
		old.expectClosed()
		expect(t, current.pipeline("INCR n"), ":1")
	})
}

// R40: a subscriber learns that it has no right, at once or by being disconnected.
func TestAgentRefusesForbiddenSubscription(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		s := newAgentNode(t, Options{}).stream("narrow")
		_, connect := newTestAgent(t, s)
		expectStarts(t, connect().pipeline("SUBSCRIBE other", "PSUBSCRIBE *", "SUBSCRIBE own:1"), "-NOPERM", "-NOPERM", `["subscribe"`)
		bubble.Settle()
		s.report.SubscribesFreely = true // as before a change of its rights
		c := connect()
		c.send("SUBSCRIBE other\r\n")
		passTime(time.Second)
		if _, err := c.r.ReadString(0); err == nil || isTimeout(err) {
			t.Errorf("the subscriber is still connected: %v", err)
		}
	})
}

func isTimeout(err error) bool {
	timeout, ok := errors.AsType[net.Error](err)
	return ok && timeout.Timeout()
}

// interceptedStream lets a test change each link of a stream.
type interceptedStream struct {
	*testStream
	intercept func(net.Conn) net.Conn
}

func (s interceptedStream) Open(ctx context.Context) (net.Conn, error) {
	c, err := s.testStream.Open(ctx)
	return s.intercept(c), err
}

// hookedLink calls beforeWrite with each message, and drops the answer if that returns true.
type hookedLink struct {
	net.Conn
	beforeWrite func(message string) (loseAnswer bool)
}

func (l hookedLink) Write(b []byte) (int, error) {
	lose := l.beforeWrite(string(b))
	n, err := l.Conn.Write(b)
	if lose {
		time.Sleep(50 * time.Millisecond)
		return n, net.ErrClosed
	}
	return n, err
}

// R21: a command that has become a write runs once through an agent that takes it for a read.
func TestActiveDecidesWhatIsAWrite(t *testing.T) {
	for lost := range int64(4) {
		bubble.Test(t, func(t *testing.T) {
			var requests atomic.Int64
			n := newAgentNode(t, Options{})
			agent, connect := newTestAgent(t, interceptedStream{n.stream("app"), func(c net.Conn) net.Conn {
				return hookedLink{c, func(m string) bool { return strings.Contains(m, "INCR") && requests.Add(1) == lost }}
			}})
			incr := agent.shared.Table.ByName["incr"]
			incr.Flags = incr.Flags&^commands.Write | commands.Read
			c := connect()
			expect(t, []string{c.do("INCR n"), c.do("INCR n"), c.do("GET n")}, ":1", ":2", `"2"`)
		})
	}
}

// R25: no command of any connection overtakes a subscription, however long its report takes.
func TestAgentHoldsCommandsBehindSubscription(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		n := newAgentNode(t, Options{})
		_, connect := newTestAgent(t, n.stream("app"))
		subscriber, caller, worker := connect(), connect(), n.client("app")
		subscriber.do("SUBSCRIBE first")
		caller.do("PING")
		hold := make(chan struct{})
		listeners := n.shared.Table.ByName["repld.listeners"]
		do := listeners.Do
		listeners.Do = func(c *commands.Call) error { <-hold; return do(c) }

		subscriber.send("SUBSCRIBE result\r\n")
		bubble.Settle()
		caller.send("RPUSH jobs a\r\n")
		passTime(2 * maxSubscribeDelay)
		expect(t, worker.pipeline("LLEN jobs"), ":0")
		close(hold)
		expect(t, []string{worker.do("BLPOP jobs 0"), worker.do("PUBLISH result done")}, `["jobs" "a"]`, ":1")
		expect(t, []string{subscriber.reply(), subscriber.reply()}, `["subscribe" "result" :2]`, `["message" "result" "done"]`)
	})
}

// R21: a node that stops answers what it has executed for an agent, because there may be no other
// node to ask.
func TestStoppingNodeAnswersItsAgents(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		n := newAgentNode(t, Options{})
		s := n.stream("app")
		l, commit := s.link(), make(chan struct{})
		n.state.done <- func() { <-commit } // delays the results of later submissions
		l.send(forward.Request{Number: 1}, "INCR n")
		passTime(10 * time.Millisecond)
		stopped := make(chan error, 1)
		go func() { stopped <- n.Shutdown(t.Context()) }()
		passTime(time.Second)
		close(commit)
		expectStarts(t, l.answer(), ":1")
		if err := <-stopped; err != nil {
			t.Error(err)
		}
	})
}

func TestLongHoldsEndTogether(t *testing.T) {
	const ms = time.Millisecond
	for _, c := range []struct{ uptime, hold, want time.Duration }{
		{1 * ms, 2000 * ms, 1999 * ms}, {249 * ms, 2000 * ms, 1751 * ms}, {250 * ms, 2000 * ms, 2000 * ms},
		{249 * ms, 100 * ms, 100 * ms},
	} {
		if got := alignHold(c.uptime, c.hold); got != c.want {
			t.Errorf("%+v: got %v", c, got)
		}
	}
}
