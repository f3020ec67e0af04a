package server

import (
	"regexp"
	"testing"

	"repld/internal/redis/resp"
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

// R25: beside a busy script, a write is refused without a second attempt, and a read is served.
func TestForwardedWriteGetsBusy(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		p := newSimulatedPair(t)
		p.refuse(resp.Errorf("BUSY", "a script is running"))
		for _, s := range []*Server{p.active, p.standby} {
			c := p.connect(s)
			c.send("INCR k\r\nGET k\r\nBLPOP q 0\r\nMULTI\r\nINCR k\r\nEXEC\r\n")
			c.expectPrefixes("-BUSY", "nil", "-BUSY", "+OK", "+QUEUED", "-BUSY")
			if n := p.state.refused.Swap(0); n != 3 {
				t.Errorf("%d attempts for 3 writes", n)
			}
		}
	})
}

func TestClientInfoInTransaction(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		p := newSimulatedPair(t)
		want := regexp.MustCompile(`idle=0 flags=xU db=2 .* multi=3 .*flags=U db=3 .* multi=-1 `)
		for _, s := range []*Server{p.active, p.standby} {
			c := p.connect(s)
			passTime(simulatedWait)
			c.send("MULTI\r\nSELECT 2\r\nCLIENT INFO\r\nSELECT 3\r\nEXEC\r\nCLIENT INFO\r\n")
			c.expectPrefixes("+OK", "+QUEUED", "+QUEUED", "+QUEUED")
			if got := c.reply() + c.reply(); !want.MatchString(got) {
				t.Errorf("got %s, want %s", got, want)
			}
		}
	})
}
