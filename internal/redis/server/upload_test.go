//go:build integration

package server

import (
	"strconv"
	"strings"
	"testing"

	"repld/internal/kv"
	"repld/internal/redis/backend"
)

// A large string is uploaded in separate records, but readers see a single value. If it cannot be
// uploaded, it is written like any other string.
func TestLongStrings(t *testing.T) {
	b := newFake(t)
	_, path := startServer(t, Options{Backend: b})
	p := dial(t, path)
	records := func() uint64 {
		b.mu.Lock()
		defer b.mu.Unlock()
		return uint64(b.mu.end.LSN)
	}
	long := func(c string) string { return strings.Repeat(c, 3*kv.LargeStringBytes+5) }
	const parts = 4
	bulk := func(s string) string { return strconv.Quote(s) }
	for _, tc := range []struct {
		request []string
		replies []string
		records uint64 // at most
		long    bool
	}{
		{[]string{encode("SET", "a", long("a")), encode("GET", "a")}, []string{"+OK", bulk(long("a"))}, parts + 1, true},
		{[]string{encode("SET", "b", "b"), encode("SETEX", "a", "1000", long("b")), encode("GET", "b")}, []string{"+OK", "+OK", bulk("b")}, parts + 2, true},
		{[]string{encode("MSET", "a", long("x"), "b", long("y"), "c", "z"), encode("MGET", "b", "c")}, []string{"+OK", "[" + bulk(long("y")) + " " + bulk("z") + "]"}, 2*parts + 1, true},
		{[]string{encode("MSETEX", "2", "c", "z", "e", long("e"), "EX", "1000"), encode("GET", "e")}, []string{":1", bulk(long("e"))}, parts + 1, true},
		{[]string{encode("GET", "a"), encode("PING"), encode("GET", "b"), encode("GET", "c")}, []string{bulk(long("x")), "+PONG", bulk(long("y")), bulk("z")}, 0, false},
		{[]string{encode("SETNX", "a", long("n")), encode("STRLEN", "a")}, []string{":0", ":" + strconv.Itoa(len(long("x")))}, parts, true},
		{[]string{encode("APPEND", "a", "end"), encode("GETRANGE", "a", "-5", "-1")}, []string{":" + strconv.Itoa(len(long("x"))+3), bulk("xxend")}, 1, false},
		{[]string{encode("MULTI"), encode("SET", "a", long("m")), encode("GET", "b"), encode("EXEC")}, []string{"+OK", "+QUEUED", "+QUEUED", "[+OK " + bulk(long("y")) + "]"}, 1, false},
		{[]string{encode("COPY", "b", "d"), encode("DEL", "b"), encode("GETDEL", "d")}, []string{":1", ":1", bulk(long("y"))}, 3, false},
	} {
		before := records()
		p.send(strings.Join(tc.request, ""))
		for i, want := range tc.replies {
			if got := p.reply(); got != want {
				t.Fatalf("%.60q: reply %d is %.80q of %d bytes, want %.80q of %d", tc.request, i, got, len(got), want, len(want))
			}
		}
		if n := records() - before; n > tc.records || tc.long && n < parts {
			t.Errorf("%.60q: %d records, want %d", tc.request, n, tc.records)
		}
	}
	// A write is refused after a large reply, so the replies are rewritten without streaming.
	p.do("SET a " + long("r"))
	b.knobs.Lock()
	b.knobs.refuse = backend.ReadOnlyError(7, "b")
	b.knobs.Unlock()
	p.send(encode("GET", "a") + encode("SET", "a", "no"))
	if got := p.reply(); got != bulk(long("r")) {
		t.Errorf("GET before a refused write: %d bytes, %.40q", len(got), got)
	}
	if got := p.reply(); !strings.HasPrefix(got, "-READONLY") {
		t.Errorf("a refused write: %.80q", got)
	}
}
