//go:build integration

package server

import (
	"os"
	"strings"
	"testing"

	"repld/test/support/difftest"
)

// TestNewer checks newerExamples. If NEWER names a redis-server, as in make test-others, the
// examples also run against it, and both servers are compared byte for byte in both protocols.
func TestNewer(t *testing.T) {
	_, path := startServer(t, Options{Backend: newFake(t)})
	servers := map[string]difftest.Dial{"repld": dialer(path)}
	if program := os.Getenv("NEWER"); program != "" {
		servers["redis"] = difftest.Start(t, program)
	}
	for _, x := range newerExamples {
		t.Run(x.name, func(t *testing.T) {
			var lines strings.Builder
			for name, dial := range servers {
				conn, err := dial()
				if err != nil {
					t.Fatal(err)
				}
				defer conn.Close()
				p := peerOf(t, conn)
				p.do("FLUSHALL")
				lines.Reset()
				for row := range strings.Lines(strings.TrimSpace(x.rows)) {
					line, want, _ := strings.Cut(strings.TrimSpace(row), " => ")
					if got := p.do(line); got != want {
						t.Errorf("%s: %s answers %s, want %s", strings.TrimSpace(line), name, got, want)
					}
					lines.WriteString(line + "\n")
				}
			}
			if redis := servers["redis"]; redis != nil {
				difftest.RunLines(t, servers["repld"], redis, lines.String())
			}
		})
	}
}

// A client that blocks for the last entry of an empty stream gets the last of several entries added
// together.
func TestWaitForLastEntry(t *testing.T) {
	f := newFake(t)
	_, path := startServer(t, Options{Backend: f})
	reader := dial(t, path)
	reader.send(encode(strings.Fields("XREAD BLOCK 0 STREAMS s +")...))
	f.awaitBlocked(1)
	dial(t, path).pipeline("MULTI", "XADD s 1-0 a 1", "XADD s 2-0 a 2", "EXEC")
	expect(t, []string{reader.reply()}, `[["s" [["2-0" ["a" "2"]]]]]`)
}
