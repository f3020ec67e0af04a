package script

import (
	"context"
	"errors"
	"runtime"
	"strings"
	"testing"

	"repld/internal/lua"
	"repld/internal/redis/resp"
	"repld/test/support/seed"
)

// runCapped compiles and runs text, converts its result to a reply, and converts that back. It
// fails if Go code panics, or if much more is allocated than the interpreter has accounted for.
func runCapped(t *testing.T, text string, args ...lua.Value) error {
	const allowance, memoryCap, polls = 8 << 20, 256 << 20, 200
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	chunk, err := lua.Compile(text, scriptChunk)
	if err == nil {
		e, w := NewEngine(), resp.NewWriter(1<<20)
		w.SetProto(3)
		err = e.run(&pollLimit{context.Background(), polls}, &echoHost{}, allowance, func() {
			e.setArguments(stringList(e.l, [][]byte{{'k'}}), stringList(e.l, [][]byte{{'3'}, {'1'}, {'2'}}))
			e.l.SetGlobals(e.scriptGlobals)
			e.writeValue(w, e.l.Call(chunk.Value(), args...), 0)
			if w.Overflow() {
				return
			}
			if _, rest := replyToLua(e.l, w.Bytes()); len(rest) > 0 {
				t.Errorf("more than one reply: %q", w.Bytes())
			}
		})
	}
	runtime.ReadMemStats(&after)
	if errors.Is(err, lua.ErrInternal) {
		t.Error(err)
	}
	if used := after.TotalAlloc - before.TotalAlloc; used > memoryCap {
		t.Errorf("allocated %d bytes", used)
	}
	return err
}

func TestSparseTableIsSmall(t *testing.T) {
	if err := runCapped(t, "local seen = {} seen[20261228] = true assert(seen[20261228])"); err != nil {
		t.Error(err)
	}
}

func FuzzScript(f *testing.F) {
	for _, r := range recordedReplies(f) {
		seed.Add(f, r.script)
	}
	seed.Add(f, "return {{map = {a = {set = {1}}}}, {double = 1.5}, {big_number = '1'}, {ok = 'a'}}")
	seed.Add(f, "local s = 'x' ::again:: s = s .. s goto again")
	g := readGrammar()
	for n := range uint64(5) {
		seed.Add(f, prelude+strings.Join(g.program(n), "\n"))
	}
	f.Fuzz(func(t *testing.T, text string) { _ = runCapped(t, text) })
}

func FuzzConverters(f *testing.F) {
	seed.Add(f, `{"a": [1.5e3, null, true, "\ud83d\ude00\n"]}`, `(%b[])%f[}]()[^%d-]*%1?`)
	seed.Add(f, "\x82\xa1a\x92\x01\xcb12345678\x02\xdc\x00\x01\xc3", ">!4Bi3xdsbc0")
	seed.Add(f, "-0x1.8p3", "%-+8.3f %#x %q")
	f.Fuzz(func(t *testing.T, data, format string) {
		for _, call := range []string{
			"cjson.encode(cjson.decode(data))", "cmsgpack.pack(cmsgpack.unpack(data))",
			"cmsgpack.unpack(data)", "struct.pack(format, struct.unpack(format, data))",
			"tonumber(data), tonumber(data, 16)", "format:format(data, data, data)",
			"data:find(format), data:gsub(format, data)",
		} {
			text := "local data, format = ... return {" + call + "}"
			_ = runCapped(t, text, lua.String(data), lua.String(format))
		}
	})
}
