//go:build integration

package server

import (
	"bufio"
	"context"
	"strconv"
	"strings"
	"testing"
	"time"

	"repld/internal/kv"
	"repld/internal/redis/backend"
	"repld/internal/redis/resp"
	"repld/test/support/difftest"
	"repld/wal"
)

// library builds the source of a function library from lines.
func library(name string, lines ...string) string {
	return "#!lua name=" + name + "\n" + strings.Join(lines, "\n")
}

// functionCalls returns the commands that both servers execute in order.
func functionCalls() [][]string {
	load := func(options ...string) []string { return append([]string{"FUNCTION", "LOAD"}, options...) }
	one := func(body string) string { return library("one", "redis.register_function('f', "+body+")") }
	calls := [][]string{
		load(one("function(keys, args) return {keys[1], #keys, args[1], #args} end")), {"FCALL", "f", "1", "k", "a", "b"}, {"FCALL", "F", "0"}, {"FCALL_RO", "f", "0"}, {"FCALL", "f", "x"}, {"FCALL", "f", "2", "k"},
		{"FCALL", "f", "-1"}, {"FCALL", "none", "0"}, {"FCALL", "f"}, {"FUNCTION", "LIST"}, {"FUNCTION", "LIST", "WITHCODE", "LIBRARYNAME", "O*"}, {"FUNCTION", "LIST", "LIBRARYNAME", "x"}, {"FUNCTION", "LIST", "LIBRARYNAME"},
		{"FUNCTION", "LIST", "WITHCODE", "WITHCODE"}, {"FUNCTION", "STATS"}, {"FUNCTION", "KILL"}, {"FUNCTION", "NOSUCH"}, {"FUNCTION"}, load(), load("a", "b"), load("REPLACE"),
		load(one("function() return 1 end")), load("REPLACE", one("function() return redis.call('set', 'k', 'v') end")), {"FCALL", "f", "0"}, {"GET", "k"}, {"FLUSHALL"}, {"FCALL", "f", "0"},
		load("REPLACE", one("function() error('x') end")), {"FCALL", "f", "0"}, load("REPLACE", one("function() return redis.call('nosuch') end")), {"FCALL", "f", "0"}, load("REPLACE", one("function() return redis.error_reply('MY x') end")), {"FCALL", "f", "0"},
		load(library("two", "redis.register_function('g', function() return 1 end)", "redis.register_function('F', function() return 2 end)")), {"FCALL", "g", "0"},
		load(library("two", "redis.register_function{function_name='g', callback=function() return redis.call('set', 'k', 'v') end, flags={'no-writes', 'allow-stale', 'no-cluster', 'allow-cross-slot-keys', 'allow-oom'}, description='d'}")),
		{"FCALL", "g", "0"}, {"FCALL_RO", "g", "0"}, {"FUNCTION", "LIST", "LIBRARYNAME", "two"}, {"FUNCTION", "STATS"}, {"FUNCTION", "DELETE", "TWO"}, {"FUNCTION", "DELETE", "two"}, {"FCALL", "g", "0"},
		{"FUNCTION", "FLUSH", "x"}, {"FUNCTION", "FLUSH", "SYNC", "x"}, {"FUNCTION", "RESTORE", "x"}, {"FUNCTION", "RESTORE", "x", "y"}, {"FUNCTION", "RESTORE", "x", "FLUSH", "z"},
		{"MULTI"}, {"FUNCTION", "DELETE", "one"}, {"FCALL", "f", "0"}, load(one("function() return 5 end")), {"FCALL", "f", "0"}, {"EXEC"}, {"EVAL", "return redis.call('fcall', 'f', 0)", "0"}, {"FUNCTION", "FLUSH"}, {"FUNCTION", "LIST"},
	}
	for _, source := range []string{
		"", "x", "\n", "#!", "#!\n", "#! name=a\n", "#!lua\n", "#!lua name=a", "#!lua name=\n", "#!lua name=a-b\n", "#!lua name=\"a\n", "#!lua name=a name=b\n", "#!lua name=a x=y\n", "#!foo name=a\n", "#!LUA name=\"a\"\n", "#!lua name=a\nredis.call('ping')",
		"#!lua name=a\nx = 1", "#!lua name=a\nreturn math.random()", "#!lua name=a\nredis.log()", "#!lua name=a\nredis.log('x', 'y')", "#!lua name=a\nredis.redis.call('ping')",
	} {
		calls = append(calls, load(source))
	}
	for _, arguments := range []string{
		"", "'f'", "1, 2", "'f', 2", "nil, function() end", "{}", "{1}", "{[{}]=1}", "{function_name='a'}", "{callback=function() end}", "{function_name={}, callback=function() end}", "{function_name='f', callback=1}",
		"{function_name='f', callback=function() end, flags={'x'}}", "{function_name='f', callback=function() end, flags={1}}", "{function_name='f', callback=function() end, flags='no-writes'}", "{function_name='f', callback=function() end, description={}}",
		"{function_name='f', callback=function() end, more=1}", "'a-b', function() end", "'', function() end", "'f', function() end, 1", "12, function() end", "{Function_Name='f', CALLBACK=function() end, flags={'NO-writes'}}",
	} {
		calls = append(calls, load("REPLACE", library("a", "redis.register_function("+arguments+")")))
	}
	return append(calls, load("REPLACE", library("a", "redis.register_function('f', function() end)", "redis.register_function('f', function() end)")), []string{"FUNCTION", "LIST"})
}

// TestFunctionsEqualRedis compares each reply.
func TestFunctionsEqualRedis(t *testing.T) {
	conn, err := difftest.Redis(t)()
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	_, path := startServer(t, Options{Backend: newFake(t)})
	here, redis := dial(t, path), &peer{t, conn, bufio.NewReader(conn)}
	for _, args := range functionCalls() {
		if got, want := here.args(args...), redis.args(args...); got != want {
			t.Errorf("%q\n  here:  %s\n  redis: %s", args, got, want)
		}
	}
}

// Redis can restore this server's FUNCTION DUMP and vice versa. A restore is atomic.
func TestLibraryDumpAndRestore(t *testing.T) {
	conn, err := difftest.Redis(t)()
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	_, path := startServer(t, Options{Backend: newFake(t)})
	here, redis := dial(t, path), &peer{t, conn, bufio.NewReader(conn)}
	dump := func(p *peer) string {
		t.Helper()
		payload, err := strconv.Unquote(p.args("FUNCTION", "DUMP"))
		if err != nil {
			t.Fatal(err)
		}
		return payload
	}
	one := library("one", "redis.register_function('f', function() return 'one' end) -- "+strings.Repeat("long enough to be compressed ", 20))
	two := library("two", "redis.register_function('g', function() return 'two' end)")
	for _, x := range [][2]*peer{{here, redis}, {redis, here}, {here, here}, {redis, redis}} {
		from, to := x[0], x[1]
		from.args("FUNCTION", "FLUSH")
		from.args("FUNCTION", "LOAD", one)
		from.args("FUNCTION", "LOAD", two)
		payload := dump(from)
		to.args("FUNCTION", "FLUSH")
		to.args("FUNCTION", "LOAD", library("two", "redis.register_function('h', function() return 'old' end)"))
		for _, c := range [][2]string{
			{"FUNCTION RESTORE", "-ERR Library two already exists"}, {"FCALL h 0", `"old"`}, {"FCALL f 0", "-ERR Function not found"},
			{"FUNCTION RESTORE REPLACE", "+OK"}, {"FCALL f 0", `"one"`}, {"FCALL g 0", `"two"`}, {"FCALL h 0", "-ERR Function not found"},
			{"FUNCTION DELETE two", "+OK"}, {"FUNCTION LOAD", `"three"`}, {"FUNCTION RESTORE REPLACE", "-ERR Function g already exists"}, {"FCALL g 0", `"three"`},
			{"FUNCTION RESTORE FLUSH", "+OK"}, {"FCALL g 0", `"two"`}, {"FUNCTION DELETE three", "-ERR Library not found"},
		} {
			args := strings.Fields(c[0])
			switch {
			case len(args) > 1 && args[1] == "RESTORE":
				args = append([]string{"FUNCTION", "RESTORE", payload}, args[2:]...)
			case c[0] == "FUNCTION LOAD":
				args = append(args, library("three", "redis.register_function('g', function() return 'three' end)"))
			}
			if got := to.args(args...); got != c[1] {
				t.Fatalf("%s: %s, want %s", c[0], got, c[1])
			}
		}
	}
}

// Another server with the same state has the libraries, as after a restart or failover. A read-only
// server can call read-only functions.
func TestLibrariesArePersistent(t *testing.T) {
	f := newFake(t)
	_, path := startServer(t, Options{Backend: f})
	if got := dial(t, path).args("FUNCTION", "LOAD", library("lib", "redis.register_function('set', function(keys, args) return redis.call('set', keys[1], args[1]) end)",
		"redis.register_function{function_name='get', callback=function(keys) return redis.call('get', keys[1]) end, flags={'no-writes'}}")); got != `"lib"` {
		t.Fatal(got)
	}
	_, path = startServer(t, Options{Backend: f})
	p := dial(t, path)
	if got := p.do("FCALL set 1 k v") + p.do("FCALL get 1 k") + p.do("FLUSHALL") + p.do("FCALL get 1 k"); got != `+OK"v"+OKnil` {
		t.Error(got)
	}
	f.set(func(f *fakeBackend) { f.knobs.refuse = resp.Errorf("READONLY", "a standby") })
	_, path = startServer(t, Options{Backend: f})
	p = dial(t, path)
	if got := p.do("FCALL_RO get 1 k") + p.do("FCALL_RO set 1 k v") + p.do("FCALL set 1 k v"); got != "nil-ERR Can not execute a script with write flag using *_ro command.-READONLY a standby" {
		t.Error(got)
	}
}

// The error for an unusable library names it, and the library can be replaced.
func TestDamagedLibrary(t *testing.T) {
	f := newFake(t)
	_, path := startServer(t, Options{Backend: f})
	written := make(chan error, 1)
	f.Submit(context.Background(), func(seq backend.Sequence) error {
		return seq.Record(time.Now(), func(x *kv.Txn) error { return x.SetLibrary("lib", []byte(library("lib", "no Lua")), []string{"f"}) })
	}, func(_ wal.LSN, err error) { written <- err })
	if err := <-written; err != nil {
		t.Fatal(err)
	}
	p := dial(t, path)
	for _, line := range []string{"FCALL f 0", "FCALL_RO f 0", "FUNCTION LIST", "FUNCTION STATS"} {
		if got := p.do(line); !strings.HasPrefix(got, "-ERR library lib: Error compiling function: ") {
			t.Errorf("%s: %s", line, got)
		}
	}
	if got := p.args("FUNCTION", "LOAD", "REPLACE", library("lib", "redis.register_function('f', function() return 1 end)")) + p.do("FCALL f 0"); got != `"lib":1` {
		t.Error(got)
	}
}
