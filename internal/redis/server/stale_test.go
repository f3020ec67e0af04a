package server

import "testing"

// TestWatchStale: a key whose time was over when it was watched is no key; that it is removed later changes nothing for EXEC. One that lived is missed.
func TestWatchStale(t *testing.T) {
	b := newFake(t)
	_, path := startServer(t, Options{Backend: b})
	p, other := dial(t, path), dial(t, path)
	over := func() {
		t.Helper()
		eventually(t, "the key's time is over", func() bool { return other.do("GET k") == "nil" })
	}
	expect(t, []string{p.do("SET k v PX 1")}, "+OK")
	over()
	expect(t, []string{p.do("WATCH k"), other.do("DEL k"), p.do("MULTI"), p.do("PING"), p.do("EXEC")}, "+OK", ":0", "+OK", "+QUEUED", "[+PONG]")
	expect(t, []string{p.do("SET k v PX 50"), p.do("WATCH k")}, "+OK", "+OK")
	over()
	expect(t, []string{other.do("DEL k"), p.do("MULTI"), p.do("PING"), p.do("EXEC")}, ":0", "+OK", "+QUEUED", "nil")
}
