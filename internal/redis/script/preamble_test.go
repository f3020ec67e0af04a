package script

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"repld/internal/redis/resp"
)

// sameWithoutPreamble runs a script three times as it is compiled, and as it is written. It reports whether it has a preamble.
func sameWithoutPreamble(t *testing.T, split, whole *Engine, text string) bool {
	t.Helper()
	p := must(Compile([]byte(text)))(t)
	proto, _, err := compile(text, scriptChunk)
	written := &Program{SHA: p.SHA, proto: must(proto, err)(t)}
	for i := range 3 {
		args := [][]byte{fmt.Append(nil, i)}
		got, want := resp.NewWriter(1<<20), resp.NewWriter(1<<20)
		split.Run(t.Context(), p, nil, args, &pingHost{}, got)
		whole.Run(t.Context(), written, nil, args, &pingHost{}, want)
		if reply(got) != reply(want) {
			t.Fatalf("%s\nrun %d: %s\nwant %s", text, i, reply(got), reply(want))
		}
	}
	return p.preamble
}

func TestPreamble(t *testing.T) {
	split, whole := NewEngine(), NewEngine()
	for text, want := range map[string]bool{
		"local a = ARGV[1] local r = redis.call local function f() return r('ping').ok .. ARGV[1] end return f() .. a": true,
		"local function f(n) if n == 0 then return 0 end return n + f(n - 1) end return f(3)":                          true,
		"local id local function f(id) id = id + 1 return id end id = 2 return f(id)":                                  true,
		"local function f()\n error('no')\nend\n\nf()":                                                                 true,
		"local function f() end\n\nerror('no')":                                                                        true,
		"local function f() end return arg":                                                                            true,
		"local a = ARGV[1] local function f() return a end return f()":                                                 false,
		"local t = {} local function f() t[#t+1] = 1 return #t end return f()":                                         false,
		"local function f() f = nil return 1 end return f()":                                                           false,
		"local function f() return 1 end local a = f() function f() return 2 end return a":                             false,
		"local a = f local function f() end":                                                                           false,
		"local function f() return g() end local function g() return 1 end return f()":                                 false,
		"local function f() return 1 end local a = f() local function f() return 2 end return a + f()":                 false,
		"local redis = {call = ARGV[1]} local r = redis.call return r":                                                 false,
		"local function f() end return select('#', ...)":                                                               false,
		"local function f() end goto done ::done:: return 1":                                                           false,
	} {
		if got := sameWithoutPreamble(t, split, whole, text); got != want {
			t.Errorf("%s: preamble %v", text, got)
		}
	}
}

// TestPreambleByChance: whatever a script does with a few names, a preamble changes no answer.
func TestPreambleByChance(t *testing.T) {
	forms := []string{
		"local function X() return 'N' end", "local function X(Y) return see(Y) .. 'N' end", "local X = function() return type(Y) .. ARGV[1] end", "local function X() Y = 'N' end",
		"local function X() local Y = 1 Y = Y + N return Y end", "local function X() return function() return Y end end", "local X = redis.call", "local X = ARGV[1]", "local X, Y", "X = 'N'",
		"function X() return N end", "do local X = N end", "if ARGV[1] == '1' then X = Y end", "seen[#seen+1] = see(X)", "seen[#seen+1] = see(X)",
	}
	split, whole, with := NewEngine(), NewEngine(), 0
	chance := rand.New(rand.NewPCG(1, 2))
	name := func() string { return string(rune('a' + chance.IntN(4))) }
	for range 3000 {
		lines := []string{"local seen, see = {}, nil see = function(v) if type(v) == 'function' then v = v('ping') end return type(v) == 'string' and v or type(v) end"}
		for n := range 2 + chance.IntN(7) {
			lines = append(lines, strings.NewReplacer("X", name(), "Y", name(), "N", fmt.Sprint(n)).Replace(forms[chance.IntN(len(forms))]))
		}
		if sameWithoutPreamble(t, split, whole, strings.Join(lines, "\n")+"\nreturn seen") {
			with++
		}
	}
	if with < 500 {
		t.Errorf("only %d had a preamble", with)
	}
}
