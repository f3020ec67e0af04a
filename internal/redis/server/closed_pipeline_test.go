//go:build integration

package server

import (
	"strings"
	"testing"
	"time"
)

// R25: a pipeline that has arrived is executed to its end, although no reply can be sent.
func TestCloseKeepsPipeline(t *testing.T) {
	f := newFake(t)
	_, kinds := dialers(t, Options{Backend: f})
	forwarder, _, path := standby(t, time.Hour)
	forwarder.set(false, activeNodeOf(t, Options{Backend: f}))
	kinds["forwarded"] = func() *peer { return dial(t, path) }
	kinds["subscriber"] = func() *peer {
		p := kinds["unix"]()
		p.pipeline("HELLO 3", "SUBSCRIBE news")
		return p
	}
	reader := kinds["unix"]()
	for kind, connect := range kinds {
		p := connect()
		p.do("PING")
		f.mu.Lock() // no reply is ready before the close
		p.send(strings.Repeat("INCR "+kind+"\r\nKEYS none\r\n", 600))
		_ = p.conn.Close()
		f.mu.Unlock()
		eventually(t, kind+": all writes are executed", func() bool {
			return reader.do("GET "+kind) == `"600"`
		})
	}
}
