//go:build integration

package server

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

// awaitBlocked waits until n connections are blocked on keys.
func (f *fakeBackend) awaitBlocked(n int) {
	for end := time.Now().Add(10 * time.Second); time.Now().Before(end); time.Sleep(time.Millisecond) {
		f.mu.Lock()
		now := f.mu.waits.Count()
		f.mu.Unlock()
		if now == n {
			return
		}
	}
	panic(fmt.Sprintf("not %d commands wait", n))
}

// Clients blocked on a list are served in arrival order, with one element each. Clients that
// disconnect are skipped.
func TestWaits(t *testing.T) {
	f := newFake(t)
	_, path := startServer(t, Options{Backend: f})
	var clients []*peer
	for i := range 4 {
		c := dial(t, path)
		c.send(encode("BLPOP", "empty", "jobs", "0"))
		f.awaitBlocked(i + 1)
		clients = append(clients, c)
	}
	gone, other := clients[1], dial(t, path)
	_ = gone.conn.Close() // a job must not be popped for it
	f.awaitBlocked(3)
	if got := other.do("RPUSH jobs 1 2"); got != ":2" {
		t.Fatalf("push: %s", got)
	}
	for i, c := range []*peer{clients[0], clients[2]} {
		if got, want := c.reply(), fmt.Sprintf(`["jobs" "%d"]`, i+1); got != want {
			t.Errorf("waiter %d got %s, want %s", i, got, want)
		}
	}
	f.awaitBlocked(1)
	// A transaction completes before any blocked client is served.
	other.send(encode("MULTI") + encode("RPUSH", "jobs", "a") + encode("LPOP", "jobs") + encode("RPUSH", "jobs", "b") + encode("EXEC"))
	for range 4 {
		other.reply()
	}
	if got := other.reply(); got != `[:1 "a" :1]` {
		t.Errorf("transaction: %s", got)
	}
	if got := clients[3].reply(); got != `["jobs" "b"]` {
		t.Errorf("after the transaction: %s", got)
	}
	if got := other.do("EXISTS jobs"); got != ":0" {
		t.Errorf("something is left: %s", got)
	}
}

// A retry that times out reports the element that the first attempt has taken meanwhile. A timeout
// alone leaves the id unused.
func TestOnceRetryBehindAnotherWaiter(t *testing.T) {
	f := newFake(t)
	_, path := startServer(t, Options{Backend: f})
	first, other, retry, pusher := dial(t, path), dial(t, path), dial(t, path), dial(t, path)
	pop := strings.Fields("REPLD.ONCE id 60000 BLPOP jobs 100")
	if got, want := retry.do("REPLD.ONCE id 60000 BLPOP jobs 0.01"), other.do("BLPOP jobs 0.01"); got != want {
		t.Fatalf("timeout: %s, want %s", got, want)
	}
	id := strings.TrimPrefix(retry.do("CLIENT ID"), ":")
	for i, c := range []*peer{first, other, retry} {
		if c == other {
			c.send(encode("BLPOP", "jobs", "0"))
		} else {
			c.send(encode(pop...))
		}
		f.awaitBlocked(i + 1)
	}
	pusher.do("RPUSH jobs 1")
	pusher.do("CLIENT UNBLOCK " + id + " TIMEOUT")
	if a, b := first.reply(), retry.reply(); a != `["jobs" "1"]` || b != a {
		t.Errorf("the first attempt got %s, and the retry %s", a, b)
	}
}

func TestWaitEnds(t *testing.T) {
	f := newFake(t)
	_, path := startServer(t, Options{Backend: f})
	a, b := dial(t, path), dial(t, path)
	id := strings.TrimPrefix(a.do("CLIENT ID"), ":")
	for _, x := range []struct{ send, unblock, want string }{
		{"BLPOP q 0.02", "", "nil"},
		{"BRPOPLPUSH q r 0.02", "", "nil"},
		{"BLPOP q 0", "CLIENT UNBLOCK " + id, "nil"},
		{"BZPOPMIN q 0", "CLIENT UNBLOCK " + id + " ERROR", "-UNBLOCKED client unblocked via CLIENT UNBLOCK"},
	} {
		a.send(encode(strings.Fields(x.send)...) + encode("PING"))
		if x.unblock != "" {
			f.awaitBlocked(1)
			if got := b.do(x.unblock); got != ":1" {
				t.Errorf("%s: %s", x.unblock, got)
			}
		}
		if got := a.reply(); got != x.want {
			t.Errorf("%s: %s, want %s", x.send, got, x.want)
		}
		if got := a.reply(); got != "+PONG" {
			t.Errorf("behind it: %s", got)
		}
	}
	if got := b.do("CLIENT UNBLOCK " + id); got != ":0" {
		t.Errorf("unblocked who does not wait: %s", got)
	}
	// Commands do not block inside a transaction.
	if got := a.do("MULTI") + a.do("BLPOP q 0") + a.do("EXEC"); got != "+OK+QUEUED[nil]" {
		t.Errorf("in a transaction: %s", got)
	}
	a.send(encode("BLPOP", "q", "0"))
	f.awaitBlocked(1)
	if got := b.do("CLIENT LIST ID " + id); !strings.Contains(got, " flags=bU ") {
		t.Errorf("who waits is listed as %s", got)
	}
	if got := b.do("CLIENT KILL ID " + id); got != ":1" {
		t.Errorf("kill: %s", got)
	}
	f.awaitBlocked(0)
}

// An element that is moved to a list serves the clients blocked on that list.
func TestWaitersAreServedTransitively(t *testing.T) {
	f := newFake(t)
	_, path := startServer(t, Options{Backend: f})
	a, b, c := dial(t, path), dial(t, path), dial(t, path)
	a.send(encode("BLMOVE", "one", "two", "LEFT", "RIGHT", "0"))
	f.awaitBlocked(1)
	b.send(encode("BLPOP", "two", "0"))
	f.awaitBlocked(2)
	c.do("LPUSH one x")
	if x, y := a.reply(), b.reply(); x != `"x"` || y != `["two" "x"]` {
		t.Errorf("%s, %s", x, y)
	}
}

// Blocked stream readers get new entries, each consumer group gets each entry once, and readers are
// notified when their group is deleted.
func TestStreamWaits(t *testing.T) {
	f := newFake(t)
	_, path := startServer(t, Options{Backend: f})
	writer := dial(t, path)
	for _, cmd := range []string{"XADD s 1-1 old 1", "XGROUP CREATE s g $"} {
		writer.do(cmd)
	}
	reads := []string{"XREAD BLOCK 0 STREAMS s none $ $", "XREADGROUP GROUP g ann BLOCK 0 STREAMS s >", "XREADGROUP GROUP g bob BLOCK 0 STREAMS s >", "XREAD BLOCK 5 STREAMS s $"}
	var readers []*peer
	for i, cmd := range reads {
		c := dial(t, path)
		c.send(encode(strings.Fields(cmd)...))
		readers = append(readers, c)
		f.awaitBlocked(min(i+1, 3))
	}
	if got := readers[3].reply(); got != "nil" {
		t.Errorf("after its time: %s", got)
	}
	writer.do("XADD s 2-1 a 1")
	for i := range 2 {
		if got, want := readers[i].reply(), `[["s" [["2-1" ["a" "1"]]]]]`; got != want {
			t.Errorf("reader %d got %s, want %s", i, got, want)
		}
	}
	writer.do("XGROUP DESTROY s g")
	if got := readers[2].reply(); !strings.HasPrefix(got, "-NOGROUP") {
		t.Errorf("without its group: %s", got)
	}
}

// The reply to an unblocked command is sent even if the next pipelined command blocks.
func TestPipelinedWaits(t *testing.T) {
	f := newFake(t)
	_, path := startServer(t, Options{Backend: f})
	worker, writer := dial(t, path), dial(t, path)
	worker.send(encode("PING") + encode("BLPOP", "q", "0") + encode("BLPOP", "q", "0") + encode("PING"))
	if got := worker.reply(); got != "+PONG" {
		t.Fatal(got)
	}
	for _, job := range []string{"1", "2"} {
		f.awaitBlocked(1)
		writer.do("RPUSH q " + job)
		if got, want := worker.reply(), fmt.Sprintf(`["q" "%s"]`, job); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
	if got := worker.reply(); got != "+PONG" {
		t.Error(got)
	}
}

// A change of a key's type does not unblock its waiters, except for consumer group readers, whose
// group is gone.
func TestWaitAcrossTypeChange(t *testing.T) {
	f := newFake(t)
	_, path := startServer(t, Options{Backend: f, RedisVersion: "7.0.15"})
	other := dial(t, path)
	for _, x := range []struct{ before, wait, change, want string }{
		{"DEL k", "BLPOP k 0", "SET k v", `["k" "a"]`},
		{"DEL k", "BLMOVE k other LEFT LEFT 0", "SADD k v", `"a"`},
		{"DEL k", "BZPOPMIN k 0", "SET k v", `["k" "m" "1"]`},
		{"DEL k", "XREAD BLOCK 0 STREAMS k $", "HSET k f v", `[["k" [["1-1" ["f" "v"]]]]]`},
		{"XGROUP CREATE k g $ MKSTREAM", "XREADGROUP GROUP g c BLOCK 0 STREAMS k >", "DEL k", "-UNBLOCKED the stream key no longer exists"},
		{"XGROUP CREATE k g $ MKSTREAM", "XREADGROUP GROUP g c BLOCK 0 STREAMS k >", "FLUSHALL", "-UNBLOCKED the stream key no longer exists"},
		{"XGROUP CREATE k g $ MKSTREAM", "XREADGROUP GROUP g c BLOCK 0 STREAMS k >", "SET k v", "-UNBLOCKED the stream key no longer exists"},
		{"XGROUP CREATE k g $ MKSTREAM", "XREADGROUP GROUP g c BLOCK 0 STREAMS k >", "XGROUP DESTROY k g", "-NOGROUP the consumer group this client was blocked on no longer exists"},
	} {
		other.do("DEL k other")
		other.do(x.before)
		a := dial(t, path)
		a.send(encode(strings.Fields(x.wait)...))
		f.awaitBlocked(1)
		other.do(x.change)
		if x.want[0] != '-' {
			other.do("DEL k")
			other.do(map[byte]string{'L': "RPUSH k a", 'Z': "ZADD k 1 m", 'R': "XADD k 1-1 f v"}[x.wait[1]])
		}
		if got := a.reply(); got != x.want {
			t.Errorf("%s, then %s: %s, want %s", x.wait, x.change, got, x.want)
		}
	}
}

// A client blocked on two keys has a position in both queues. Being woken for one key does not move
// it ahead of earlier waiters on the other.
func TestWaitForTwoKeys(t *testing.T) {
	f := newFake(t)
	_, path := startServer(t, Options{Backend: f})
	first, both, writer := dial(t, path), dial(t, path), dial(t, path)
	first.send(encode("BLPOP", "a", "0"))
	f.awaitBlocked(1)
	both.send(encode("BLPOP", "a", "b", "0"))
	f.awaitBlocked(2)
	writer.pipeline("MULTI", "RPUSH b 1", "RPUSH a 2", "EXEC")
	if got := both.reply(); got != `["b" "1"]` {
		t.Fatalf("who waits for both got %s", got)
	}
	expect(t, []string{first.reply()}, `["a" "2"]`)
}
