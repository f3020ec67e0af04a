package script

import (
	"context"
	"strings"
	"testing"
	"time"

	"repld/internal/redis/resp"
)

// pingHost answers each command with PONG.
type pingHost struct{ logged []string }

func (h *pingHost) Call([][]byte) []byte              { return []byte("+PONG\r\n") }
func (h *pingHost) SetProtocol(int)                   {}
func (h *pingHost) Allows([][]byte) (yes, known bool) { return true, true }
func (h *pingHost) Log(_ int, line string)            { h.logged = append(h.logged, line) }
func source(lines ...string) []byte                   { return []byte(strings.Join(lines, "\n")) }
func reply(w *resp.Writer) string                     { return strings.ReplaceAll(string(w.Bytes()), "\r\n", " ") }
func mustLoad(t *testing.T, e *Engine, text []byte) *Library {
	t.Helper()
	return must(e.Load(t.Context(), text, &pingHost{}))(t)
}

func must[T any](v T, err error) func(t *testing.T) T {
	return func(t *testing.T) T {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		return v
	}
}

// TestLibrary checks that function names are case-insensitive, that functions have the same API as
// scripts, and that no state survives between calls.
func TestLibrary(t *testing.T) {
	e := NewEngine()
	b := mustLoad(t, e, source("#!lua name=lib", "local n = 0", "redis.register_function('Count', function(keys, args) n = n + 1; return {n, #keys, args[1], redis.call('ping').ok} end)",
		"redis.register_function{function_name='second', callback=function() return KEYS end, description='d', flags={'no-writes', 'allow-oom'}}"))
	if len(b.Functions) != 2 || b.Functions[1].Flags != NoWrites|AllowOOM || b.Functions[1].Description != "d" || b.Function("COUNT") == nil || b.Function("none") != nil {
		t.Fatalf("%+v", b)
	}
	for range 2 {
		w := resp.NewWriter(1 << 20)
		e.Call(t.Context(), b, "Count", [][]byte{[]byte("k")}, [][]byte{[]byte("a")}, &pingHost{}, w)
		if got := reply(w); got != "*4 :1 :1 $1 a $4 PONG " {
			t.Error(got)
		}
	}
	w := resp.NewWriter(1 << 20)
	e.Call(t.Context(), b, "second", nil, nil, &pingHost{}, w)
	if got := reply(w); got != "-ERR user_function:4: Script attempted to access nonexistent global variable 'KEYS' script: second, on @user_function:4. " {
		t.Error(got)
	}
}

// TestCallsLeaveNothingBehind checks that no call sees what an earlier one has changed, and that
// only a library with state in a native function runs again for that.
func TestCallsLeaveNothingBehind(t *testing.T) {
	const keys = "local t = {} for i = 1, 20 do t['k' .. i] = i end "
	for _, c := range []struct {
		top, body, want string
		reruns          bool
	}{
		{top: "local a, b = 1, 'x' local function g() return a end", body: "return #(g() .. b)", want: ":2"},
		{top: "local r = redis", body: "return #r.REDIS_VERSION", want: ":5"},
		{top: "local function g(n) if n == 0 then return 0 end return g(n - 1) end", body: "return g(3)", want: ":0"},
		{top: "local n = 0", body: "n = n + 1 return n", want: ":1"},
		{top: "local n = 0", body: "local function g() n = n + 1 end g() return n", want: ":1"},
		{top: "local t = {}", body: "t[#t+1] = 1 return #t", want: ":1"},
		{top: "local t = {1}", body: "local old = t t = {} old[1] = old[1] + 1 return old[1]", want: ":2"},
		{top: "local t = {a = {b = {3, 1, 2}}}", body: "local b = t.a.b local x = b[1] table.sort(b) return x", want: ":3"},
		{top: "local t = {5, 6}", body: "table.insert(t, 1, 4) table.remove(t) return t[2]", want: ":5"},
		{top: "local t = {[{n = 0}] = 1}", body: "local k = next(t) rawset(k, 'n', k.n + 1) return k.n", want: ":1"},
		{top: "local t = {}", body: "local x = t.x or 7 setmetatable(t, {__index = {x = 8}}) return x", want: ":7"},
		{top: "local t = {} t.self = t", body: "t.self.n = (t.n or 0) + 1 return t.n", want: ":1"},
		{top: "local function counter() local n = 0 return function() n = n + 1 return n end end local t = {counter()}", body: "return t[1]()", want: ":1"},
		{top: keys, body: "local n = 0 for k in pairs(t) do t[k] = nil n = n + 1 end return n", want: ":20"},
		{top: keys, body: "local n = t.new or 0 t.new = 1 return n + t.k20", want: ":20"},
		{top: "local t = {0}", body: "coroutine.wrap(function() t[1] = t[1] + 1 end)() return t[1]", want: ":1"},
		{top: "local t = {0}", body: "t[1] = t[1] + 1 error({err = 'E' .. t[1]})", want: "-E1"},
		{top: "local t, word = {0}, ('1 2 3'):gmatch('%d')", body: "t[1] = t[1] + word() return t[1]", want: ":1", reruns: true},
	} {
		e := NewEngine()
		b := mustLoad(t, e, source("#!lua name=lib", c.top, "redis.register_function('F', function() "+c.body+" end)"))
		for range 3 {
			w := resp.NewWriter(1 << 20)
			e.Call(t.Context(), b, "f", nil, nil, &pingHost{}, w)
			if got := reply(w); !strings.HasPrefix(got, c.want+" ") {
				t.Errorf("%s: %s: got %s, want %s", c.top, c.body, got, c.want)
			}
		}
		if _, kept := e.instances.Peek(b); kept == c.reruns {
			t.Errorf("%s: %s: kept %v", c.top, c.body, kept)
		}
	}
}

// An interrupted call, as before a restart, leaves nothing behind either.
func TestInterruptedCallLeavesNothingBehind(t *testing.T) {
	e := NewEngine()
	b := mustLoad(t, e, source("#!lua name=lib", "local n, t = 0, {}",
		"redis.register_function('fill', function() while true do n = n + 1 t[n] = n end end)",
		"redis.register_function('count', function() return n + #t end)"))
	canceled, cancel := context.WithCancel(t.Context())
	cancel()
	for _, c := range []struct {
		ctx        context.Context
		name, want string
	}{{t.Context(), "count", ":0 "}, {canceled, "fill", "-ERR"}, {t.Context(), "count", ":0 "}} {
		w := resp.NewWriter(1 << 20)
		if e.Call(c.ctx, b, c.name, nil, nil, &pingHost{}, w); !strings.HasPrefix(reply(w), c.want) {
			t.Errorf("%s: %s", c.name, reply(w))
		}
	}
}

// TestLibraryLoadIsRestricted checks that a library body can use only the registration API and must
// terminate.
func TestLibraryLoadIsRestricted(t *testing.T) {
	e, h := NewEngine(), &pingHost{}
	for line, want := range map[string]string{
		"redis.call('ping')":     "nonexistent global variable 'call'",
		"return math":            "nonexistent global variable 'math'",
		"return _G":              "nonexistent global variable '_G'",
		"x = 1":                  "Attempt to modify a readonly table",
		"redis.log(3, 'loaded')": "No functions registered",
		"while true do end":      "FUNCTION LOAD timeout",
	} {
		limit := time.Minute
		if strings.HasSuffix(want, "timeout") {
			limit = 100 * time.Millisecond
		}
		ctx, cancel := context.WithTimeout(t.Context(), limit)
		if _, err := e.Load(ctx, source("#!lua name=lib", line), h); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v", line, err)
		}
		cancel()
	}
	if len(h.logged) != 1 || h.logged[0] != "loaded" {
		t.Error(h.logged)
	}
}

// TestScriptsAreIsolated checks that a script cannot change the environment of the next script.
func TestScriptsAreIsolated(t *testing.T) {
	e := NewEngine()
	run := func(text string) string {
		w := resp.NewWriter(1 << 20)
		e.Run(t.Context(), must(Compile([]byte(text)))(t), nil, nil, &pingHost{}, w)
		return reply(w)
	}
	const look = "return {tostring(x), cjson.encode({{1}}), ('a'):upper(), redis.call('ping').ok, type(redis.sha1hex), #_G, #redis, #KEYS, tostring((getmetatable(0) or {}).x)}"
	before := run("local x = nil " + look)
	for _, text := range []string{
		"x = 1", "rawset(_G, 'x', 1)", "rawset(redis, 'call', 1)", "setmetatable(redis, {})", "setmetatable(_G, {__index={x=1}})", "getmetatable(_G).__index = {}", "getmetatable('').__index = {}",
		"getmetatable(redis).__index.call = 1", "string.upper = nil", "cjson.encode_max_depth(1)", "redis.setresp(3)", "string.byte = 1", "table.concat = nil",
		"table.insert(_G, 1)", "table.insert(redis, 1)", "getmetatable(0).x = 1", "string.__index.upper = nil", "('').__index.upper = nil", "KEYS = nil", "KEYS[1] = 1",
	} {
		run(text)
		if after := run("local x = nil " + look); after != before {
			t.Errorf("%s: %s, before %s", text, after, before)
		}
	}
}

// TestSingleStepsAreBounded checks that a single interpreter step is fast, whatever its arguments.
func TestSingleStepsAreBounded(t *testing.T) {
	e := NewEngine()
	for text, want := range map[string]string{
		"return unpack({}, 1, 1e8)":                                                  "too many results to unpack",
		"return (string.rep('x', 1e7)):byte(1, -1)":                                  "string slice too long",
		"return string.rep('x', 1e10)":                                               "resulting string too large",
		"local t = {} for i = 1, 3e5 do t[i] = 'x' end return #table.concat(t, ',')": ":599999",
	} {
		w := resp.NewWriter(1 << 20)
		e.Run(t.Context(), must(Compile([]byte(text)))(t), nil, nil, &pingHost{}, w)
		if got := reply(w); !strings.Contains(got, want) {
			t.Errorf("%s: %s", text, got)
		}
	}
}
