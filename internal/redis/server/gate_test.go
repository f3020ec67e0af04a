//go:build integration

package server

import (
	"bytes"
	"context"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"repld/internal/redis/backend"
)

// fakeResharder has the gate that a test sets, and answers a request with as many bytes of data.
type fakeResharder struct {
	gate  atomic.Pointer[backend.Gate]
	loads atomic.Int64
}

func (r *fakeResharder) Gate() *backend.Gate {
	defer r.loads.Add(1)
	return r.gate.Load()
}

func (r *fakeResharder) Handle(_ context.Context, request []byte) (reply, data []byte) {
	return []byte("reply"), bytes.Repeat([]byte("x"), len(request))
}

// awaitHeld waits until a session looks at the gate again and again.
func (r *fakeResharder) awaitHeld(t *testing.T) {
	t.Helper()
	r.loads.Store(0)
	eventually(t, "the command waits", func() bool { return r.loads.Load() > 5 })
}

func behind(g *backend.Gate) *fakeResharder {
	r := &fakeResharder{}
	r.gate.Store(g)
	return r
}

var (
	sealedGate  = &backend.Gate{Held: true, Message: "sealed"}
	retiredGate = &backend.Gate{Message: "moved"}
)

func (f *fakeBackend) refuseWith(err error) { f.set(func(f *fakeBackend) { f.knobs.refuse = err }) }

func TestOpenGateCostsOneLoad(t *testing.T) {
	r := behind(nil)
	_, path := startServer(t, Options{Backend: newFake(t), Reshard: r})
	p := dial(t, path)
	for _, line := range []string{"SET a 1", "GET a", "PING"} {
		r.loads.Store(0)
		if p.do(line); r.loads.Load() != 1 {
			t.Errorf("%s loads the gate %d times", line, r.loads.Load())
		}
	}
}

func TestGateHoldsUntilItOpens(t *testing.T) {
	r := behind(nil)
	_, kinds := dialers(t, Options{Backend: newFake(t), Reshard: r})
	for kind, connect := range kinds {
		p := connect()
		r.gate.Store(sealedGate)
		expect(t, p.pipeline("PING", "ECHO x"), "+PONG", `"x"`)
		p.send(encode("INCR", kind) + encode("MULTI") + encode("INCR", kind) + encode("EXEC") + encode("GET", kind))
		r.awaitHeld(t)
		r.gate.Store(nil)
		expect(t, p.replies(5), ":1", "+OK", "+QUEUED", "[:2]", `"2"`)
	}
}

// Every way to the data ends at the gate, and a client can still connect and look around.
func TestGateRefuses(t *testing.T) {
	for want, g := range map[string]*backend.Gate{"-TRYAGAIN sealed": sealedGate, "-ERR moved": retiredGate} {
		_, path := startServer(t, Options{Backend: newFake(t), Reshard: behind(g), ForwardWait: time.Millisecond})
		for line := range strings.SplitSeq("GET a;SET a 1;DBSIZE;SCAN 0;KEYS *;FLUSHALL;WATCH a;BLPOP a 0;EVAL return 0;SCRIPT LOAD return;"+
			"FUNCTION LIST;REPLD.ONCE id 1000 INCR a;REPLD.POSITION;PUBLISH c m;SPUBLISH c m;ACL SETUSER u on;"+
			"CONFIG SET notify-keyspace-events KA", ";") {
			expect(t, []string{dial(t, path).do(line)}, want)
		}
		for _, line := range []string{"SUBSCRIBE c", "PSUBSCRIBE c*", "SSUBSCRIBE c"} {
			p := dial(t, path)
			expect(t, []string{p.do(line)}, want)
			p.expectClosed()
		}
		p := dial(t, path)
		for line := range strings.SplitSeq("PING;HELLO 2;INFO;CLIENT SETNAME a;COMMAND COUNT;SELECT 1;CONFIG SET slowlog-max-len 5", ";") {
			if got := p.do(line); got[0] == '-' {
				t.Errorf("%s: %s", line, got)
			}
		}
	}
}

func TestGateStopsQueuedTransaction(t *testing.T) {
	r := behind(nil)
	_, path := startServer(t, Options{Backend: newFake(t), Reshard: r, ForwardWait: time.Millisecond})
	const held = "-TRYAGAIN sealed"
	for lines, want := range map[string]string{
		"MULTI;INCR a": held, "MULTI;GET a": held, "MULTI;PUBLISH c m": held, "WATCH a;MULTI;INCR a": "nil",
	} {
		p := dial(t, path)
		p.pipeline(strings.Split(lines, ";")...)
		r.gate.Store(sealedGate)
		expect(t, p.pipeline("EXEC"), want)
		r.gate.Store(nil)
	}
	expect(t, dial(t, path).pipeline("GET a"), "nil")
}

// A redirect could make the client repeat the transaction without its WATCH.
func TestGateAbortsWatchedTransaction(t *testing.T) {
	r := behind(nil)
	_, path := startServer(t, Options{Backend: newFake(t), Cluster: newFakeCluster(2, "a"), Reshard: r})
	queued, watching := dial(t, path), dial(t, path)
	queued.pipeline("WATCH b", "MULTI", "INCR b")
	watching.pipeline("WATCH b")
	r.gate.Store(&backend.Gate{Message: "moved", Map: newFakeCluster(2, "x", "y").Map()})
	expect(t, queued.pipeline("EXEC"), "nil")
	expect(t, watching.pipeline("MULTI", "INCR b", "EXEC", "WATCH b"), "+OK", "+QUEUED", "nil", "-MOVED 3300 x:7000")
}

// A standby that has not heard of the move relays the reason why a transaction was not executed.
func TestGateAnswersForwardedTransaction(t *testing.T) {
	f, _, path := standby(t, time.Hour)
	f.set(false, activeNodeOf(t, Options{Backend: newFake(t), Reshard: behind(retiredGate)}))
	expect(t, dial(t, path).pipeline("MULTI", "INCR a", "EXEC"), "+OK", "+QUEUED", "-EXECABORT Transaction discarded because of: moved")
}

// R17: after a refusal at the gate, no later write of the connection is executed.
func TestGateBlocksLaterWrites(t *testing.T) {
	r := behind(sealedGate)
	o := Options{Backend: newFake(t), Reshard: r, ForwardWait: 10 * time.Millisecond}
	_, kinds := dialers(t, o)
	f, _, standbyPath := standby(t, 10*time.Millisecond)
	f.set(false, activeNodeOf(t, o))
	for name, p := range map[string]*peer{"direct": kinds["tcp"](), "forwarded": dial(t, standbyPath)} {
		r.gate.Store(sealedGate)
		// An unfinished request keeps a unix socket blocked.
		p.send(encode("EVAL", "return redis.call('incr', 'a')", "0") + "*2\r\n")
		if got := p.reply(); !strings.HasPrefix(got, "-TRYAGAIN") && !strings.HasPrefix(got, "-READONLY") {
			t.Errorf("%s: %s", name, got)
		}
		r.gate.Store(nil)
		p.send("$4\r\nINCR\r\n$1\r\na\r\n")
		if got := p.reply(); !strings.Contains(got, "an earlier one on this connection was refused") {
			t.Errorf("%s: the next write is answered %s", name, got)
		}
	}
}

// A write that has passed the gate and meets the freeze is held, and runs once and in order.
func TestFrozenWriteIsHeld(t *testing.T) {
	onEventLoop(t, func(t *testing.T, _ *Server, f *fakeBackend, p *peer) {
		release := f.holdResults(t)
		sendEvaluated(p, f, 1, "INCR n")
		f.refuseWith(backend.ErrFrozen)
		p.send(encode("INCR", "n") + encode("GET", "n"))
		eventually(t, "the write is refused", func() bool { return f.refused.Load() > 0 })
		release()
		expect(t, p.replies(1), ":1")
		eventually(t, "the write is tried again", func() bool { return f.refused.Load() > 3 })
		f.refuseWith(nil)
		expect(t, p.replies(2), ":2", `"2"`)
		expect(t, p.pipeline("INCR n"), ":3")
	})
}

// R12: a freeze without a gate does not hold a write for ever.
func TestFreezeEndsWithError(t *testing.T) {
	f := newFake(t)
	f.refuseWith(backend.ErrFrozen)
	_, path := startServer(t, Options{Backend: f, ForwardWait: 20 * time.Millisecond})
	expect(t, dial(t, path).pipeline("INCR n", "PING"), "-"+backend.ErrFrozen.Error(), "+PONG")
}

func TestGateRedirects(t *testing.T) {
	r, next := behind(sealedGate), newFakeCluster(2, "x", "y")
	_, path := startServer(t, Options{Backend: newFake(t), Cluster: newFakeCluster(2, "a"), Reshard: r, ForwardWait: time.Millisecond})
	expect(t, dial(t, path).pipeline("GET a", "GET b"), "-MOVED 15495 a:7001", "-TRYAGAIN sealed")

	r.gate.Store(&backend.Gate{Message: "moved", Map: next.Map()})
	p := dial(t, path)
	const a, b = "-MOVED 15495 x:7001", "-MOVED 3300 x:7000"
	expect(t, p.pipeline("GET a", "SET b 1", "PUBLISH b m", "MGET a b", "DBSIZE", "READONLY", "MULTI", "INCR b", "DISCARD"),
		a, b, b, "-"+errCrossSlot, "-ERR moved", "+OK", "+OK", b, "+OK")
	for line, want := range map[string]string{
		"CLUSTER SLOTS": `["x" :7001`, "CLUSTER SHARDS": `"endpoint" "y"`, "CLUSTER NODES": "x:7000@0 master", "CLUSTER INFO": "cluster_state:ok",
	} {
		if got := p.do(line); !strings.Contains(got, want) || strings.Contains(got, "myself") {
			t.Errorf("%s: %s", line, got)
		}
	}
	expect(t, p.pipeline("SUBSCRIBE a"), a)

	r.gate.Store(retiredGate)
	expect(t, dial(t, path).pipeline("GET a", "GET b", "CLUSTER SLOTS", "CLUSTER SHARDS", "CLUSTER NODES"),
		"-ERR moved", "-ERR moved", "-ERR moved", "-ERR moved", "-ERR moved")
}

// R25: a client that awaits updates is disconnected once another cluster may be making them.
func TestGateDismissesListeners(t *testing.T) {
	for _, g := range []*backend.Gate{sealedGate, retiredGate} {
		r := behind(nil)
		s, path := startServer(t, Options{Backend: newFake(t), Reshard: r, ForwardWait: time.Millisecond})
		other := dial(t, path)
		var listeners []*peer
		for _, lines := range [][]string{{"SUBSCRIBE c"}, {"SSUBSCRIBE c"}, {"HELLO 3", "CLIENT TRACKING ON"}, {"MONITOR"}} {
			p := dial(t, path)
			p.pipeline(lines...)
			listeners = append(listeners, p)
		}
		r.gate.Store(g)
		s.GateChanged()
		for _, p := range listeners {
			p.expectClosed()
		}
		expect(t, other.pipeline("PING"), "+PONG")
	}
}

func TestReshardCommand(t *testing.T) {
	users, err := ParseACL("user all on >p ~* +@all\nuser reader on >p %R~* +@all\nuser app on >p ~* +@all -@admin")
	if err != nil {
		t.Fatal(err)
	}
	_, path := startServer(t, Options{Backend: newFake(t), Reshard: behind(sealedGate), ACL: users, MaxOutputBytes: 1000, SlowlogThreshold: 1})
	large := strings.Repeat("x", 2000)
	for user, want := range map[string]string{"all": `["reply" "` + large, "reader": "-NOPERM a reshard", "app": "-NOPERM"} {
		p := dial(t, path)
		p.do("AUTH " + user + " p")
		if got := p.args("REPLD.RESHARD", large); !strings.HasPrefix(got, want) {
			t.Errorf("%s: %s", user, got)
		}
		if got := p.do("SLOWLOG GET"); strings.Contains(got, "RESHARD") {
			t.Errorf("SLOWLOG shows the request: %s", got)
		}
	}
}
