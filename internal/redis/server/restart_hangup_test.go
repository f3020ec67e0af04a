//go:build integration

package server

import (
	"strings"
	"testing"
)

// A client that disconnects while its BLPOP waits for the disk must not take a later element.
func TestRestartedPopNoticesDisconnect(t *testing.T) {
	c := startCold(t, "MSET a PAD z PAD")
	worker, p := dial(t, c.path), dial(t, c.path)
	worker.do("CLIENT SETNAME worker")
	rule, release := c.blockReads(t)
	worker.send(encode("BLPOP", "jobs", "0"))
	eventually(t, "a read waits", func() bool { return rule.Hits() > 0 })
	_ = worker.conn.Close()
	for range 16 { // lets the event loops see the disconnect
		dial(t, c.path).do("PING")
	}
	release()
	eventually(t, "the session ends", func() bool { return !strings.Contains(p.do("CLIENT LIST"), "name=worker") })
	expect(t, []string{p.do("RPUSH jobs j"), p.do("LLEN jobs")}, ":1", ":1")
}
