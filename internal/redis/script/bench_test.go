package script

import (
	"bytes"
	"fmt"
	"strings"
	"testing"

	"repld/internal/redis/resp"
)

// jobScript has the shape of a job queue's script: many local functions, of which few are called.
func jobScript() string {
	lines := []string{"local call = redis.call"}
	for i := range 30 {
		lines = append(lines, fmt.Sprintf(
			"local function f%d(key, v) return call('hset', key .. ':%d', 'field', v) end", i, i))
	}
	return strings.Join(lines, "\n") + `
		local job = cmsgpack.unpack(cmsgpack.pack({id = 17, name = ARGV[1], attempts = 3}))
		for i = 1, 8 do f1(KEYS[1] .. job.id, i) end
		return {f2(KEYS[1], cjson.encode(job)), tonumber(f3(KEYS[1], job.attempts))}`
}

// BenchmarkRun measures scripts without the cost of the commands that they call.
func BenchmarkRun(b *testing.B) {
	for _, c := range []struct{ name, text string }{
		{"lock", `if redis.call('get', KEYS[1]) == ARGV[1] then return redis.call('del', KEYS[1]) end`},
		{"job", jobScript()},
		{"calls", `local function f(n) return n < 2 and n or f(n - 1) + f(n - 2) end return f(15)`},
		{"tables", `local t, sum = {}, 0 for i = 1, 1000 do t[#t + 1] = i * 1.5 end
			for _, v in ipairs(t) do sum = sum + v end return sum`},
		{"strings", `for i = 1, 100 do string.format('%s:%d', KEYS[1], i):match(':(%d+)') end`},
	} {
		b.Run(c.name, func(b *testing.B) {
			p, err := Compile([]byte(c.text))
			if err != nil {
				b.Fatal(err)
			}
			e, host, w := NewEngine(), &echoHost{}, resp.NewWriter(1<<20)
			ctx, words := b.Context(), [][]byte{[]byte("token")}
			b.ReportAllocs()
			for b.Loop() {
				w.Reset(1 << 10)
				e.Run(ctx, p, words, words, host, w)
			}
			if bytes.HasPrefix(w.Bytes(), []byte("-")) {
				b.Fatal(reply(w))
			}
		})
	}
}
