//go:build integration

package server

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"
)

// A reply over the output limit becomes an error, and the connection stays open. A command whose
// reply cannot be sent has no effect.
// Security: SEC12.
// Faults: K4 (replies that are not read)
func TestReplyOverTheLimit(t *testing.T) { // test/FAULTS.md K4
	o := Options{Backend: newFake(t), MaxOutputBytes: 600 << 10}
	_, direct := startServer(t, o)
	f, _, remote := standby(t, 30*time.Second)
	f.set(false, activeNodeOf(t, o))
	for name, path := range map[string]string{"direct": direct, "forwarded": remote} {
		t.Run(name, func(t *testing.T) {
			p := dial(t, path)
			p.do("FLUSHALL")
			for i := range 20 {
				p.args("SET", fmt.Sprintf("k%02d", i), strings.Repeat("v", 40<<10))
			}
			for _, request := range []string{"KV.RANGE - +", "MGET" + strings.Repeat(" k00", 20)} {
				if got := p.do(request); !strings.HasPrefix(got, "-ERR the reply is longer than client.output_limit, 614400 bytes") {
					t.Errorf("%.20s is answered %.100s", request, got)
				}
			}
			p.pipeline("MULTI", "SET new 1", "KV.RANGE - +")
			if got := p.do("EXEC"); !strings.HasPrefix(got, "-ERR the reply is longer") {
				t.Errorf("EXEC is answered %.100s", got)
			}
			expect(t, p.pipeline("EXISTS new", "DBSIZE"), ":0", ":20")
			// Any number of shorter replies is allowed.
			for _, got := range p.pipeline(slices.Repeat([]string{"GET k00", "SETNX k00 0"}, 40)...) {
				if len(got) != 40<<10+2 && got != ":0" {
					t.Errorf("in a pipeline: %.100s", got)
				}
			}
		})
	}
}

// A long array is streamed in chunks and behaves like a short one: on any kind of connection, when
// forwarded, in a transaction, and with replies turned off.
func TestStreamedReply(t *testing.T) {
	b := newFake(t)
	_, kinds := dialers(t, Options{Backend: b})
	f, _, remote := standby(t, 30*time.Second)
	f.set(false, activeNodeOf(t, Options{Backend: b}))
	kinds["forwarded"] = func() *peer { return dial(t, remote) }
	fill := kinds["unix"]()
	var keys, flat, pairs, back []string
	var sets []string
	for i := range 4000 {
		k, v := fmt.Sprintf("key:%04d", i), fmt.Sprintf("%d:%s", i, strings.Repeat("v", 200))
		sets = append(sets, "SET "+k+" "+v)
		keys = append(keys, fmt.Sprintf("%q", k))
		flat = append(flat, fmt.Sprintf("%q %q", k, v))
		pairs = append(pairs, fmt.Sprintf("[%q %q]", k, v))
	}
	fill.pipeline(sets...)
	back = slices.Clone(flat[1000:])
	slices.Reverse(back)
	list := func(s []string) string { return "[" + strings.Join(s, " ") + "]" }
	for name, dial := range kinds {
		t.Run(name, func(t *testing.T) {
			p := dial()
			same := func(what, got, want string) {
				t.Helper()
				if got != want {
					t.Errorf("%s: %d bytes, want %d: %.200s", what, len(got), len(want), got)
				}
			}
			same("range", p.do("KV.RANGE - +"), list(flat))
			same("reverse", p.do("KV.RANGE key:1 + REV LIMIT 3000"), list(back))
			same("keys", p.do("KEYS key:*"), list(keys))
			p.pipeline("MULTI", "KV.RANGE - +", "PING")
			same("transaction", p.do("EXEC"), "["+list(flat)+" +PONG]")
			p.pipeline("MULTI", "SET key:0000 "+strings.Fields(sets[0])[2], "KV.RANGE - +", "PING")
			same("transaction that writes", p.do("EXEC"), "[+OK "+list(flat)+" +PONG]")
			p.send(encode("CLIENT", "REPLY", "SKIP") + encode("KV.RANGE", "-", "+"))
			same("then", p.do("ECHO x"), `"x"`)
			same("pipeline", strings.Join(p.pipeline("PING", "KV.RANGE - +", "PING"), " "), "+PONG "+list(flat)+" +PONG")
			p.do("HELLO 3")
			same("pairs", p.do("KV.RANGE - +"), list(pairs))
		})
	}
}
