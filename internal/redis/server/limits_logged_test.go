//go:build integration

package server

import (
	"log/slog"
	"strings"
	"testing"
)

func TestLimitsAreCountedAndLoggedOnce(t *testing.T) {
	var log lockedBuffer
	s, path := startServer(t, Options{Backend: newFake(t), MaxOutputBytes: 1 << 20, Logger: slog.New(slog.NewTextHandler(&log, nil))})
	for range 2 {
		p := dial(t, path)
		p.pipeline("SETRANGE k 60000 x", "SETRANGE large 2000000 x")
		p.do("MGET" + strings.Repeat(" k", 20))
		p.do("GETRANGE large 0 -1")
		p.send("*1\r\n$x\r\n")
		p.reply()
		p.expectClosed()
	}
	held := newSession(s, 100, "", "", false)
	held.pushes.request()
	held.pushes.pushOrClose(make([]byte, maxPendingPushBytes+1))
	held.pushes.pushOrClose([]byte("more"))
	if n := s.Stats(); n.OutputOverflows != 4 || n.ProtocolErrors != 2 || n.WriteTimeouts != 1 {
		t.Errorf("counted %+v", n)
	}
	for _, msg := range []string{"reply refused", "disconnected: protocol error", "too many messages are held"} {
		if n := strings.Count(log.String(), msg); n != 1 {
			t.Errorf("%q was logged %d times", msg, n)
		}
	}
}
