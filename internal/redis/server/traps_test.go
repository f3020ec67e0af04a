//go:build integration

package server

import (
	"strings"
	"testing"

	"repld/internal/redis/backend"
)

// What follows held others up, or lost jobs of theirs, in servers that speak this protocol.

// A push by a script wakes who waits, and a script may touch keys that it has not named.
func TestScriptServesWaiters(t *testing.T) {
	f := newFake(t)
	_, path := startServer(t, Options{Backend: f})
	worker, writer := dial(t, path), dial(t, path)
	worker.send(encode("BRPOPLPUSH", "jobs", "taken", "0"))
	f.waiting(1)
	if got := writer.args("EVAL", "return redis.call('LPUSH', 'jobs', 'x')", "0"); got != ":1" {
		t.Errorf("script: %s", got)
	}
	f.waiting(0)
	if got := worker.reply(); got != `"x"` {
		t.Errorf("worker: %s", got)
	}
}

// The error of a command reaches a script as a table, and what a nested one returns as the client would get it.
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

// A consumer that has waited gets as many entries as it asked for, not all that came at once.
func TestCountOfWhoWaited(t *testing.T) {
	f := newFake(t)
	_, path := startServer(t, Options{Backend: f})
	worker, writer := dial(t, path), dial(t, path)
	writer.do("XGROUP CREATE s g 0 MKSTREAM")
	worker.send(encode(strings.Fields("XREADGROUP GROUP g ann COUNT 2 BLOCK 0 STREAMS s >")...))
	f.waiting(1)
	writer.args("EVAL", "for i = 1, 3 do redis.call('XADD', 's', i .. '-1', 'job', i) end", "0")
	if got, want := worker.reply(), `[["s" [["1-1" ["job" "1"]] ["2-1" ["job" "2"]]]]]`; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

// A consumer that reads several streams, of which one lacks the group, is given nothing of the others.
func TestSeveralStreamsOrNone(t *testing.T) {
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

// Who waits when the active loses its role is left without a word: an error ends the workers of some queues for good.
func TestMovedWithoutAWord(t *testing.T) {
	f := newFake(t)
	_, path := startServer(t, Options{Backend: f})
	worker := dial(t, path)
	worker.send(encode("BLPOP", "jobs", "0"))
	f.waiting(1)
	f.mu.Lock()
	moved := f.mu.waits.Clear()
	f.mu.Unlock()
	for _, w := range moved {
		w.Done(0, backend.ErrMoved)
	}
	worker.ended()
}

// A key that is given a time in the past is gone, and who listens is told.
func TestExpiryInThePastIsTold(t *testing.T) {
	_, path := watchedServer(t, Options{})
	listener, writer := dial(t, path), dial(t, path)
	listener.do("PSUBSCRIBE __keyevent@0__:*")
	writer.do("CONFIG SET notify-keyspace-events EA")
	for line, want := range map[string]string{"EXPIRE k -1": "del k", "PEXPIREAT k 1": "del k", "GETEX k EXAT 1": "del k", "SET k v PXAT 1": "set k, expire k, expired k"} {
		writer.do("SET k v")
		listener.hears()
		writer.do(line)
		if got := strings.Join(listener.hears(), ", "); got != want {
			t.Errorf("%s: told %q, want %q", line, got, want)
		}
	}
}
