package server

import (
	"regexp"
	"testing"

	"repld/internal/redis/ending"
	"repld/internal/redis/resp"
	"repld/test/support/bubble"
)

// R25: a half-close behind a transaction does not abort it.
func TestHalfCloseKeepsForwardedWatch(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		p := newSimulatedPair(t)
		c := p.connect(p.standby)
		c.send("WATCH k\r\nPING\r\nGET k\r\nMULTI\r\nINCR k\r\nEXEC\r\n")
		p.standby.sessions()[0].end.Record(ending.InputClosed)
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

// R25: neither a write nor a command that may block loses the keys that a half-closed client
// watches. The next client does not count as having left.
func TestHalfCloseKeepsWatchAcrossAnyCommand(t *testing.T) {
	for line, want := range map[string][]string{
		"SET other 1":               {"+OK", "[:1]"},
		"SET k 1":                   {"+OK", "nil"},
		"PUBLISH news 1":            {":0", "[:1]"},
		"XREAD BLOCK 0 STREAMS s 0": {`[["s"`, "[:1]"},
		"WAIT 0 0":                  {":0", "[:1]"},
	} {
		bubble.Run(t, line, func(t *testing.T) {
			p := newSimulatedPair(t)
			c := p.connect(p.standby)
			c.pipeline("XADD s * f v", "RPUSH jobs a")
			c.send("WATCH k\r\n" + line + "\r\nMULTI\r\nINCR k\r\nEXEC\r\n")
			p.standby.sessions()[0].end.Record(ending.InputClosed)
			c.expectPrefixes("+OK", want[0], "+OK", "+QUEUED", want[1])
			bubble.Settle()
			p.checks.Store(0)
			next := p.connect(p.standby)
			next.do("GET k")
			if p.checks.Load() == 0 {
				t.Error("the next client has got the same link")
			}
			expect(t, next.pipeline("BLPOP jobs 0"), `["jobs" "a"]`)
		})
	}
}

// R25: the active learns of a close also if keys are watched on the link.
func TestNothingIsTakenForWatcherThatLeft(t *testing.T) {
	for line, before := range map[string]string{"BLPOP jobs 0": "PING", "RPUSH jobs b": "CLIENT PAUSE 1000 WRITE"} {
		bubble.Test(t, func(t *testing.T) {
			p := newSimulatedPair(t)
			c, direct := p.connect(p.standby), p.connect(p.active)
			c.do("WATCH k")
			direct.do(before)
			c.send(line + "\r\n")
			passTime(10 * simulatedLatency)
			_ = c.conn.Close()
			passTime(10 * simulatedLatency)
			direct.do("RPUSH jobs a")
			bubble.Settle()
			expect(t, direct.pipeline("LLEN jobs"), ":1")
		})
	}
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
