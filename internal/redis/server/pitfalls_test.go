//go:build integration

package server

import (
	"strings"
	"testing"

	"repld/internal/redis/backend"
)

// These tests cover bugs that stalled clients or lost jobs in other Redis-compatible servers.

// A push by a script wakes blocked clients, and a script may access keys that it has not declared.
func TestScriptServesWaiters(t *testing.T) {
	f := newFake(t)
	_, path := startServer(t, Options{Backend: f})
	worker, writer := dial(t, path), dial(t, path)
	worker.send(encode("BRPOPLPUSH", "jobs", "taken", "0"))
	f.awaitBlocked(1)
	if got := writer.args("EVAL", "return redis.call('LPUSH', 'jobs', 'x')", "0"); got != ":1" {
		t.Errorf("script: %s", got)
	}
	f.awaitBlocked(0)
	if got := worker.reply(); got != `"x"` {
		t.Errorf("worker: %s", got)
	}
}

// A command's error reaches a script as a table. If the script returns it, the client gets the
// original error.
func TestErrorsReachScripts(t *testing.T) {
	_, path := startServer(t, Options{Backend: newFake(t)})
	c := dial(t, path)
	c.do("SET text x")
	for script, want := range map[string]string{
		"local e = redis.pcall('INCR', 'text') return {type(e), e.err}": `["table" "ERR value is not an integer or out of range"]`,
		"return redis.pcall('INCR', 'text')":                            "-ERR value is not an integer or out of range",
	} {
		if got := c.args("EVAL", script, "0"); got != want {
			t.Errorf("%s: got %s, want %s", script, got, want)
		}
	}
}

// An unblocked consumer gets at most COUNT entries, even if more were added together.
func TestWaitingConsumerRespectsCount(t *testing.T) {
	f := newFake(t)
	_, path := startServer(t, Options{Backend: f})
	worker, writer := dial(t, path), dial(t, path)
	writer.do("XGROUP CREATE s g 0 MKSTREAM")
	worker.send(encode(strings.Fields("XREADGROUP GROUP g ann COUNT 2 BLOCK 0 STREAMS s >")...))
	f.awaitBlocked(1)
	writer.args("EVAL", "for i = 1, 3 do redis.call('XADD', 's', i .. '-1', 'job', i) end", "0")
	if got, want := worker.reply(), `[["s" [["1-1" ["job" "1"]] ["2-1" ["job" "2"]]]]]`; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

// If one of several streams lacks the consumer group, no entries are delivered from the others.
func TestMultiStreamReadIsAtomic(t *testing.T) {
	f := newFake(t)
	_, path := startServer(t, Options{Backend: f})
	c := dial(t, path)
	for _, cmd := range []string{"XADD a 1-1 job 1", "XADD b 1-1 job 1", "XGROUP CREATE a g 0"} {
		c.do(cmd)
	}
	if got := c.do("XREADGROUP GROUP g ann STREAMS a b > >"); !strings.HasPrefix(got, "-NOGROUP") {
		t.Errorf("without the second group: %s", got)
	}
	if got := c.do("XPENDING a g"); got != "[:0 nil nil nil]" {
		t.Errorf("pending: %s", got)
	}
	if got, want := c.do("XREADGROUP GROUP g ann STREAMS a >"), `[["a" [["1-1" ["job" "1"]]]]]`; got != want {
		t.Errorf("then got %s, want %s", got, want)
	}
}

// When the active is demoted, blocked clients are disconnected without a reply, because the workers
// of some job queues exit on an error.
func TestDemotionClosesBlockedClientsSilently(t *testing.T) {
	f := newFake(t)
	_, path := startServer(t, Options{Backend: f})
	worker := dial(t, path)
	worker.send(encode("BLPOP", "jobs", "0"))
	f.awaitBlocked(1)
	f.mu.Lock()
	moved := f.mu.waits.Clear()
	f.mu.Unlock()
	for _, w := range moved {
		w.Done(0, backend.ErrNoLongerActive)
	}
	worker.expectClosed()
}

// An expiry time in the past deletes the key and notifies subscribers.
func TestExpiryInThePastEmitsEvent(t *testing.T) {
	_, path := startNotifiedServer(t, Options{})
	listener, writer := dial(t, path), dial(t, path)
	listener.do("PSUBSCRIBE __keyevent@0__:*")
	writer.do("CONFIG SET notify-keyspace-events EA")
	for line, want := range map[string]string{"EXPIRE k -1": "del k", "PEXPIREAT k 1": "del k", "GETEX k EXAT 1": "del k", "SET k v PXAT 1": "set k, expire k, expired k"} {
		writer.do("SET k v")
		listener.receivedMessages()
		writer.do(line)
		if got := strings.Join(listener.receivedMessages(), ", "); got != want {
			t.Errorf("%s: told %q, want %q", line, got, want)
		}
	}
}
