//go:build integration

package server

import (
	"strings"
	"testing"
)

// R25: a blocked worker that closes takes no job, with or without an event loop. The server reads
// only 64 KiB ahead, so behind more input than that, it must ask the kernel.
func TestClosedWorkerTakesNoJob(t *testing.T) {
	for _, kind := range []string{"unix", "tcp", "tls"} {
		for name, pings := range map[string]int{"no input": 0, "input": 1, "unread input": 13_000} {
			t.Run(kind+"/"+name, func(t *testing.T) {
				f := newFake(t)
				s, kinds := dialers(t, Options{Backend: f})
				worker := kinds[kind]()
				worker.send("BLPOP jobs 0\r\n")
				f.awaitBlocked(1)
				session := s.sessions()[0]
				worker.send(strings.Repeat("PING\r\n", pings))
				if err := worker.conn.Close(); err != nil {
					t.Fatal(err)
				}
				if pings > 1 {
					eventually(t, "the kernel reports the close", session.presence.Left)
				}
				eventually(t, "the server notices the close", func() bool { return isClosed(session.end.Gone()) })
				p := kinds[kind]()
				expect(t, []string{p.do("RPUSH jobs a"), p.do("LLEN jobs")}, ":1", ":1")
			})
		}
	}
}
