//go:build integration

package server

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"repld/internal/redis/backend"
	"repld/test/support/difftest"
)

// startNotifiedServer is like startServer, with a Backend that notifies the server of applied
// frames.
func startNotifiedServer(t testing.TB, o Options) (f *fakeBackend, path string) {
	f = newFake(t)
	o.Backend = f
	s, path := startServer(t, o)
	f.mu.Lock()
	defer f.mu.Unlock()
	f.applied = s.Applied
	return f, path
}

// TestEventsAsRedis compares the events of random commands with those of a real redis-server.
func TestEventsAsRedis(t *testing.T) {
	redis := difftest.Redis(t)
	_, path := startNotifiedServer(t, Options{RedisVersion: difftest.RedisVersion})
	difftest.RunEvents(t, dialer(path), redis, difftest.Options{Seed: 1, Commands: 10_000, Time: 20 * time.Second})
}

// receivedMessages returns the messages that a RESP2 subscriber has received so far.
func (p *peer) receivedMessages() (list []string) {
	p.t.Helper()
	for p.send(encode("PING")); ; {
		m := p.reply()
		if m == `["pong" ""]` {
			return list
		}
		list = append(list, strings.ReplaceAll(m[strings.LastIndex(m, "__:")+3:len(m)-1], `"`, ""))
	}
}

// The events of a transaction, a script and an unblocked command are published in log order, and
// before the client gets its reply.
func TestEvents(t *testing.T) {
	f, path := startNotifiedServer(t, Options{})
	listener, writer, waiter := dial(t, path), dial(t, path), dial(t, path)
	listener.do("PSUBSCRIBE __keyevent@0__:*")
	expect := func(what, want string) {
		t.Helper()
		if got := fmt.Sprint(listener.receivedMessages()); got != want {
			t.Errorf("%s: %s, want %s", what, got, want)
		}
	}
	writer.do("SET k 1")
	expect("before anybody wants events", "[]")
	if got := writer.do("CONFIG SET notify-keyspace-events KEAq"); got != "-ERR CONFIG SET failed (possibly related to argument 'notify-keyspace-events') - Invalid event class character. Use 'Ag$lshzxeKEtmdn'." {
		t.Error(got)
	}
	writer.do("CONFIG SET notify-keyspace-events mnEA")
	if got := writer.do("CONFIG GET notify-keyspace-events"); got != `["notify-keyspace-events" "AnEm"]` {
		t.Error(got)
	}
	writer.send(encode("MULTI") + encode("EXPIRE", "k", "100") + encode("EXPIRE", "k", "100") + encode("DEL", "k", "k") + encode("LTRIM", "none", "0", "1") + encode("EXEC"))
	for range 6 {
		writer.reply()
	}
	expect("transaction", "[expire k expire k del k]")
	writer.args("EVAL", "redis.call('hset','h','a',1) redis.call('get','none') return redis.call('hdel','h','a')", "0")
	expect("script", "[new h hset h keymiss none hdel h del h]")
	waiter.send(encode("BLPOP", "l", "m", "0"))
	eventually(t, "it waits", func() bool { f.mu.Lock(); defer f.mu.Unlock(); return f.mu.waits.Count() == 1 })
	writer.do("RPUSH m 1")
	waiter.reply()
	expect("woken", "[new m rpush m lpop m del m]")

	writer.do("SET k 1 PX 1")
	eventually(t, "it expires", func() bool { return writer.do("EXISTS k") == ":0" })
	listener.receivedMessages()
	writer.do("INCR k")
	expect("in the place of one whose time was over", "[expired k new k incrby k]")
	f.set(func(f *fakeBackend) { f.knobs.result = backend.ErrUnknown })
	writer.do("SET k 2")
	f.set(func(f *fakeBackend) { f.knobs.result = nil })
	writer.do("CONFIG SET notify-keyspace-events K$")
	listener.do("PSUBSCRIBE __keyspace@0__:*")
	writer.do("SET k 3 EX 100")
	expect("by key, strings only", "[k set]")
}
