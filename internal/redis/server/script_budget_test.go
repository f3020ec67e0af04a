//go:build integration

package server

import (
	"strings"
	"testing"
	"time"
)

// During an endless script, other clients are served and further writes are eventually refused. The
// script can be killed even if it catches errors, and commands pipelined after it then run.
func TestLongScript(t *testing.T) {
	_, path := startServer(t, Options{Backend: newFake(t)})
	p, other := dial(t, path), dial(t, path)
	if got := other.do("CONFIG SET busy-reply-threshold 1") + other.args("FUNCTION", "LOAD", library("lib", "redis.register_function('f', function() while true do end end)")); got != `+OK"lib"` {
		t.Fatal(got)
	}
	for _, c := range []struct{ run, right, wrong []string }{
		{[]string{"EVAL", "redis.call('set', 'x', '1') while true do pcall(function() while true do redis.call('ping') end end) end", "0"}, []string{"SCRIPT", "KILL"}, []string{"FUNCTION", "KILL"}},
		{[]string{"FCALL", "f", "0"}, []string{"FUNCTION", "KILL"}, []string{"SCRIPT", "KILL"}},
	} {
		p.send(encode(c.run...) + encode("PING"))
		busy := "-BUSY Redis is busy running a script. You can only call " + strings.Join(c.right, " ") + " or SHUTDOWN NOSAVE."
		eventually(t, "there is a script, of the other kind", func() bool { return other.args(c.wrong...) == busy })
		if got := other.do("SET y 1") + other.do("PING") + other.do("EXISTS x"); got != busy+"+PONG:0" {
			t.Error(got)
		}
		if c.run[0] == "FCALL" {
			if got := other.do("FUNCTION STATS"); !strings.HasPrefix(got, `["running_script" ["name" "f" "command" ["FCALL" "f" "0"] "duration_ms" :`) {
				t.Error(got)
			}
		}
		if got := other.args(c.right...); got != "+OK" {
			t.Error(got)
		}
		if got := p.reply() + p.reply(); !strings.Contains(got, "killed by user") || !strings.HasSuffix(got, "+PONG") {
			t.Error(got)
		}
		if got := other.do("SET y 1"); got != "+OK" {
			t.Error(got)
		}
	}
}

// spin is Lua code that runs for ten times loopScriptBudget on any machine.
const spin = "local function now() local t = redis.call('time') return t[1] + t[2] / 1e6 end local over = now() + 0.1 while now() < over do end "

// A script that exceeds its budget on the event loop takes effect once, and so does a transaction
// that contains one.
func TestRestartedScriptTakesEffectOnce(t *testing.T) {
	_, path := startServer(t, Options{Backend: newFake(t)})
	p := dial(t, path)
	const long = "local n = redis.call('incr', KEYS[1]) " + spin + "return n"
	p.send(encode("INCR", "n") + encode("EVAL", long, "1", "n") + encode("INCR", "n") + encode("MULTI") + encode("INCR", "n") + encode("EVAL", long, "1", "n") + encode("INCR", "n") + encode("EXEC") +
		encode("CLIENT", "REPLY", "SKIP") + encode("EVAL", long, "1", "n") + encode("EVAL_RO", spin+"return redis.call('get', KEYS[1])", "1", "n"))
	var got []string
	for range 9 {
		got = append(got, p.reply())
	}
	if all := strings.Join(got, " "); all != `:1 :2 :3 +OK +QUEUED +QUEUED +QUEUED [:4 :5 :6] "7"` {
		t.Error(all)
	}
}

// A restarted read-only transaction starts in its original database.
func TestRestartedTransactionKeepsDatabase(t *testing.T) {
	_, path := startServer(t, Options{Backend: newFake(t)})
	p := dial(t, path)
	p.send(encode("SET", "k", "0") + encode("MULTI") + encode("GET", "k") + encode("SELECT", "1") + encode("EVAL_RO", spin+"return redis.call('get', KEYS[1])", "1", "k") + encode("EXEC"))
	for range 5 {
		p.reply()
	}
	if got := p.reply(); got != `["0" +OK nil]` {
		t.Error(got)
	}
}

// Each run of this script is far below the time limit, and ends at a key that is on the disk.
func TestRestartedScriptKeepsItsTimeLimit(t *testing.T) {
	c := startCold(t, "MSET"+numbered(20, "k# PAD"))
	_, path := startServer(t, Options{Backend: c.fakeBackend, ScriptLimit: time.Second})
	p := dial(t, path)
	got := p.args("EVAL", spin+"for i = 0, 19 do redis.call('strlen', 'k' .. i) end return 1", "0")
	if !strings.HasPrefix(got, "-ERR the script ran for too long") {
		t.Errorf("20 runs of 100 ms: %s", got)
	}
	if got := p.args("EVAL", "return 1", "0"); got != ":1" {
		t.Errorf("the next script: %s", got)
	}
}
