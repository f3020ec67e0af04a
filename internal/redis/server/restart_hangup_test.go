//go:build integration

package server

import (
	"strings"
	"testing"
)

// A client that disconnects while its read waits for the disk must not take a later entry.
func TestRestartedPopNoticesDisconnect(t *testing.T) {
	c := startCold(t, "MSET a PAD z PAD", "XGROUP CREATE jobs g 0 MKSTREAM")
	worker, p := dial(t, c.path), dial(t, c.path)
	worker.do("CLIENT SETNAME worker")
	rule, release := c.blockReads(t)
	worker.send(encode("XREADGROUP", "GROUP", "g", "w", "BLOCK", "0", "STREAMS", "jobs", ">"))
	eventually(t, "a read waits", func() bool { return rule.Hits() > 0 })
	_ = worker.conn.Close()
	for range 16 { // lets the event loops see the disconnect
		dial(t, c.path).do("PING")
	}
	release()
	eventually(t, "the session ends", func() bool { return !strings.Contains(p.do("CLIENT LIST"), "name=worker") })
	expect(t, []string{p.do("XADD jobs 1 f v"), p.do("XPENDING jobs g - + 1")}, `"1-0"`, "[]")
}

func TestRestartedWriteOfKilledClientIsDropped(t *testing.T) {
	c := startCold(t, "MSET a PAD n 1 z PAD")
	victim, p := dial(t, c.path), dial(t, c.path)
	id := victim.do("CLIENT ID")[1:]
	rule, release := c.blockReads(t)
	victim.send(encode("INCR", "n"))
	eventually(t, "a read waits", func() bool { return rule.Hits() > 0 })
	expect(t, []string{p.do("CLIENT KILL ID " + id)}, ":1")
	release()
	victim.expectClosed()
	expect(t, []string{p.do("INCR n")}, ":2")
}
