package server

import (
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/internal/base/membudget"
	"repld/internal/kv"
	"repld/test/support/bubble"
)

// expectRefusals compares the tally of s with a text such as "key_length 1 SET".
func expectRefusals(t *testing.T, s *Server, want string) {
	t.Helper()
	var got []string
	for _, r := range s.RefusedWrites().Recent(time.Now()) {
		got = append(got, fmt.Sprint(r.Limit, " ", r.Count, " ", r.Command))
	}
	if strings.Join(got, ", ") != want {
		t.Errorf("refused writes: %q, want %q", got, want)
	}
}

// R33: each refusal is counted, and the first is logged, but not as an internal error.
func TestRefusedWriteIsReported(t *testing.T) {
	long := strings.Repeat("x", kv.MaxKeyBytes+1)
	inMulti := func(s string) string { return "MULTI\r\nSET 0 v\r\n" + s + "EXEC\r\n" }
	caught := encode("EVAL", "pcall(redis.pcall, 'set', ARGV[1], 1) return 1", "0", long)
	mget := "MGET" + strings.Repeat(" big", 30) + "\r\n"
	manyMembers := encode("EVAL", "for i = 1, 2000 do redis.pcall('sadd', 0, i) end", "0")
	for _, c := range []struct{ requests, want string }{
		{encode("SET", long, "v"), "key_length 2 SET"},
		{inMulti(encode("LPUSH", long, "v")), "key_length 2 LPUSH in EXEC"},
		{caught, "key_length 2 SET in EVAL"},
		{inMulti(caught), "key_length 2 SET in EXEC"},
		{encode("XGROUP", "CREATE", "s", long, "$"), "name_length 2 XGROUP|CREATE"},
		{encode("XGROUP", "CREATECONSUMER", "s", "g", long), "name_length 2 XGROUP|CREATECONSUMER"},
		{encode("XREADGROUP", "GROUP", "g", long, "STREAMS", "s", ">"), "name_length 2 XREADGROUP"},
		{encode("XAUTOCLAIM", "s", "g", long, "0", "0"), "name_length 2 XAUTOCLAIM"},
		{msetOf(1001), "limits.write_rows 2 MSET"},
		{manyMembers, "limits.write_rows 2 SADD in EVAL"},
		{inMulti(mget), "client.output_limit 2 EXEC"},
		{inMulti(strings.Repeat(encode("SET", "0", value100k), 11)), "transaction_size 2 SET"},
		{encode("EVAL", "redis.call('set', 0, 1) return #string.rep('x', 2^27)", "0"),
			"limits.memory 2 EVAL"},
		{mget, ""},
		{"INCR big\r\n", ""},
	} {
		bubble.Run(t, c.want, func(t *testing.T) {
			var log strings.Builder
			s := newUnlistenedServer(t, Options{
				Backend:        newFakeWith(t, kv.Options{FS: vfs.NewMem(), MaxRecordRows: 1000}),
				Memory:         membudget.New(membudget.Options{Total: 128 * mib}),
				MaxOutputBytes: 2 * mib, MaxTransactionBytes: mib,
				Logger: slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelWarn})),
			})
			b := budgeted{Server: s, t: t}
			p := b.connect(encode("SET", "big", value100k), "XGROUP CREATE s g $ MKSTREAM\r\n",
				c.requests, c.requests, "PING\r\n")
			for p.reply() != "+PONG" {
			}
			expect(t, p.pipeline("EXISTS 0"), ":0")
			expectRefusals(t, s, c.want)
			lines := strings.Count(log.String(), "write refused by a limit")
			if lines != min(len(c.want), 1) || strings.Contains(log.String(), "level=ERROR") {
				t.Errorf("the log has:\n%s", &log)
			}
		})
	}
}

// R33: a request is reported even if it is refused before all of it has arrived.
func TestRefusedRequestIsReported(t *testing.T) {
	large := strings.Repeat("x", 2*mib)
	for want, request := range map[string]string{
		"limits.memory 1 RPUSH": encode("rpush", "k", large),
		"arguments 1 unknown":   "*1048577\r\n",
		"":                      encode("ECHO", large),
	} {
		withBudget(t, func(t *testing.T, b *budgeted) {
			b.connect(request).expectPrefixes("-")
			expectRefusals(t, b.Server, want)
		})
	}
}

// R33: exactly one node reports a forwarded write.
func TestRefusedForwardedWriteIsReported(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		p := newSimulatedPairWith(t, pairOptions{active: smallBudget()})
		c := p.connect(p.standby)
		c.args("SET", value100k, "v")
		c.args("RPUSH", "k", strings.Repeat("x", 2*mib))
		expectRefusals(t, p.active, "key_length 1 SET")
		expectRefusals(t, p.standby, "limits.memory 1 RPUSH")
	})
}

func TestOversizedArgumentIsReported(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		s := newUnlistenedServer(t, Options{Backend: newFake(t)})
		b := budgeted{Server: s, t: t}
		b.connect("*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$600000000\r\n").expectPrefixes("-ERR Protocol")
		expectRefusals(t, s, "client.max_bulk 1 SET")
	})
}
