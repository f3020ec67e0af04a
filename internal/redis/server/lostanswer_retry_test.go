//go:build integration

package server

import (
	"net"
	"strings"
	"testing"
	"time"
)

// loseFirstAnswer returns a dialer whose first link breaks some time after its first answer
// arrives. Later links are opened by calling then.
func loseFirstAnswer(open, then func() (net.Conn, error), after time.Duration) func() (net.Conn, error) {
	first := true
	return func() (net.Conn, error) {
		if !first {
			return then()
		}
		first = false
		conn, err := open()
		return dieBeforeReply(conn, func() { <-time.After(after) }), err
	}
}

// R1: the reply with a popped job is recovered, even if the command's timeout has expired when the
// link breaks.
func TestLostPopIsRecovered(t *testing.T) {
	f, _, path := standby(t, 30*time.Second)
	b := newFake(t)
	_, theirs := startServer(t, Options{Backend: b})
	dial(t, theirs).do("RPUSH jobs one")
	open := activeNodeOf(t, Options{Backend: b})
	f.set(false, loseFirstAnswer(open, open, 2*time.Millisecond))
	if got := dial(t, path).do("BLPOP jobs 0.001"); got != `["jobs" "one"]` {
		t.Errorf("got %s", got)
	}
}

// R13: a command that may have been executed is never reported as refused when its outcome cannot
// be queried, whether the next active is this node or another.
func TestLostAnswerIsNoRefusal(t *testing.T) {
	for _, here := range []bool{false, true} {
		f, _, path := standby(t, 300*time.Millisecond)
		_, open := activeNode(t)
		f.set(false, loseFirstAnswer(open, func() (net.Conn, error) {
			f.set(here, dialNoActive)
			return dialNoActive()
		}, 0))
		p := dial(t, path)
		p.send(encode("EVAL", "return redis.call('incr', 'n')", "0"))
		if got := p.reply(); !strings.HasPrefix(got, "-UNKNOWN") {
			t.Errorf("this node is the active: %t; got %s", here, got)
		}
	}
}
