package server

import (
	"testing"

	"repld/test/support/bubble"
)

// R25: a half-close behind a transaction does not abort it.
func TestHalfCloseKeepsForwardedWatch(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		p := newSimulatedPair(t)
		c := p.connect(p.standby)
		c.send("WATCH k\r\nPING\r\nGET k\r\nMULTI\r\nINCR k\r\nEXEC\r\n")
		p.standby.sessions()[0].presence.Leave()
		c.expectPrefixes("+OK", "+PONG", "nil", "+OK", "+QUEUED", "[:1]")
	})
}

// R12: the link that stays open for it does not keep the session of a client that is gone.
func TestUnansweredWatchEndsAfterItsClient(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		p := newSimulatedPair(t)
		p.connect(p.active).do("CLIENT PAUSE 600000 ALL")
		c := p.connect(p.standby)
		c.send("WATCH k\r\n")
		_ = c.conn.Close()
		passTime(2 * simulatedWait)
		if len(p.standby.sessions()) > 0 {
			t.Error("the session is still open")
		}
	})
}
