package script

import (
	"context"
	"math"
	"strings"
	"testing"
)

// pollLimit is a context that ends after a number of polls. It measures work without a clock.
type pollLimit struct {
	context.Context
	left int
}

func (c *pollLimit) Err() error {
	if c.left--; c.left < 0 {
		return context.DeadlineExceeded
	}
	return nil
}

// countdownHost leaves a script only a few more polls once it has logged a line.
type countdownHost struct {
	pingHost
	ctx *pollLimit
}

func (h *countdownHost) Log(int, string) { h.ctx.left = 10 }

// TestEverythingIsInterrupted checks that long or endless operations can be canceled. An operation
// that does not poll regularly would complete or hang instead.
func TestEverythingIsInterrupted(t *testing.T) {
	const setup = `local s, list, cycle, tree = ('1'):rep(2e6), {}, {}, {}
		local json, spaces, code = '"' .. s .. '"', (' '):rep(2e5), ('f() '):rep(2e4)
		for i = 1, 6e4 do list[i] = -i end
		for i = 1, 60 do cycle[i], tree = cycle, {tree, tree} end
		redis.log(0, 'ready') `
	e := NewEngine()
	for _, text := range []string{
		"while true do end", "repeat until false", "for i = 1, 1 / 0 do end", "::a:: goto a",
		"for _ in type, 1 do end", "local function f() return f() end f()",
		"while true do pcall(function() while true do end end) end",
		"xpcall(error, function() while true do end end)",
		"coroutine.resume(coroutine.create(function() while true do end end))",
		"return cycle", "return {map = cycle}", "cmsgpack.pack(cycle)", "cjson.encode(tree)",
		"cjson.encode(s)", "cjson.decode(json)", "cmsgpack.unpack(s)", "struct.size(spaces)",
		"local _ = s .. s", "s:rep(2)", "s:upper()", "string.format('%q', s)", "s:gsub('', '')",
		"s:find('2')", "s:find('1*1*1*2')", "s:find('%b12')", "redis.sha1hex(s)", "redis.call(s)",
		"table.sort(list)", "table.concat(list)", "table.insert(list, -2e9, 1)", "table.maxn(list)",
		"loadstring(code)", "load(math.random)",
	} {
		ctx := &pollLimit{context.Background(), math.MaxInt}
		got := eval(ctx, e, &countdownHost{ctx: ctx}, setup+text)
		if !strings.HasPrefix(got, "-ERR the script ran for too long") {
			t.Errorf("%s: %.200q", text, got)
		}
		if got := eval(t.Context(), e, &pingHost{}, "return #ARGV"); got != ":3\r\n" {
			t.Fatalf("after %s: %q", text, got)
		}
	}
}

// TestSlowOperationsAreCharged covers operations that take much longer than their few tokens
// suggest. The tokens of each loop alone do not use up the polls.
func TestSlowOperationsAreCharged(t *testing.T) {
	const setup = `local chain = {}
		for i = 1, 98 do chain = setmetatable({}, {__index = chain, __newindex = chain}) end
		redis.log(0, 'ready') `
	for _, statement := range []string{"math.fmod(1e308, 1e-308)", "local _ = chain[1]", "chain[1] = 1"} {
		ctx := &pollLimit{context.Background(), math.MaxInt}
		got := eval(ctx, NewEngine(), &countdownHost{ctx: ctx}, setup+"for i = 1, 1000 do "+statement+" end")
		if !strings.HasPrefix(got, "-ERR the script ran for too long") {
			t.Errorf("%s: %q", statement, got)
		}
	}
}

func TestLimits(t *testing.T) {
	e := NewEngine()
	for _, c := range []struct{ text, want string }{
		{"return " + strings.Repeat("{", 1e6), "too many syntax levels"},
		{"return " + strings.Repeat("not ", 1e4), "too many syntax levels"},
		{strings.Repeat("do ", 1e4), "too many syntax levels"},
		{"return 1" + strings.Repeat("+1", 1e5), "too complex"},
		{"return _G" + strings.Repeat("._G", 1e5), "too complex"},
		{strings.Repeat(";", 2e6), "tokens"},
		{"local function f() return f()" + strings.Repeat("+1", 5000) + " end f()", "stack overflow"},
		{"local function f(...) f(unpack({}, 1, 7000)) end f()", "stack overflow"},
		{"return setmetatable({}, {__index = function(t) return t.x end}).x", "C stack overflow"},
		{"local function f() coroutine.wrap(f)() end f()", "C stack overflow"},
		{"while true do coroutine.wrap(function() coroutine.yield() end)() end", "stack overflow"},
		{"for i = 1, 2e4 do coroutine.wrap(function() end)() end return 'done'", "done"},
		{"local t = {} t.__index = t return setmetatable(t, t).x", "loop in gettable"},
		{"string.match('', ('a?'):rep(1e4))", "pattern too complex"},
		{"cjson.decode_max_depth(1e9) cjson.decode(('['):rep(1e6))", "too many nested"},
		{"cjson.encode_max_depth(1e9) local t = {} t[1] = t cjson.encode(t)", "excessive nesting"},
		{`cmsgpack.unpack(('\145'):rep(1e6))`, "Bad data format"},
		{"local s = ('x'):rep(2e6) return s" + strings.Repeat("..s", 150), "string too large"},
		{"local s = ('x'):rep(2e6) redis.call(s" + strings.Repeat(",s", 300) + ")", "are too long"},
	} {
		if got := eval(t.Context(), e, &pingHost{}, c.text); !strings.Contains(got, c.want) {
			t.Errorf("%.100s\n got %.200q\nwant %q", c.text, got, c.want)
		}
	}
}

func TestLoadAllowance(t *testing.T) {
	text := source("#!lua name=lib", "local s = ('x'):rep(2^28)")
	_, err := NewEngine().Load(t.Context(), text, &pingHost{})
	if err == nil || !strings.Contains(err.Error(), "not enough memory") {
		t.Error(err)
	}
}
