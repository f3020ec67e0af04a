//go:build integration

package server

import (
	"sync/atomic"
	"testing"
	"time"
)

// A key that had already expired at WATCH counts as missing, so its later deletion does not abort
// EXEC. The loss of a key that was live does.
func TestWatchExpiredKey(t *testing.T) {
	var ahead atomic.Int64
	agreed := func(host time.Time) time.Time { return host.Add(time.Duration(ahead.Load())) }
	_, path := startServer(t, Options{Backend: newFake(t), AgreedTime: agreed})
	p, other := dial(t, path), dial(t, path)
	over := func() {
		t.Helper()
		ahead.Add(int64(time.Hour))
		eventually(t, "the key's time is over", func() bool { return other.do("GET k") == "nil" })
	}
	expect(t, []string{p.do("SET k v PX 1")}, "+OK")
	over()
	expect(t, []string{p.do("WATCH k"), other.do("DEL k"), p.do("MULTI"), p.do("PING"), p.do("EXEC")}, "+OK", ":0", "+OK", "+QUEUED", "[+PONG]")
	expect(t, []string{p.do("SET k v EX 600"), p.do("WATCH k")}, "+OK", "+OK")
	over()
	expect(t, []string{other.do("DEL k"), p.do("MULTI"), p.do("PING"), p.do("EXEC")}, ":0", "+OK", "+QUEUED", "nil")
}
