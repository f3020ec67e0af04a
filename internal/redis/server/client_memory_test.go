package server

import (
	"io"
	"net"
	"runtime"
	"strings"
	"testing"
	"time"
	"weak"

	"repld/internal/redis/conn"
	"repld/test/support/bubble"
)

// A connection without a login is served only as fast as it reads, and loses no reply.
func TestRepliesDoNotPileUpBeforeLogin(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		s := newUnlistenedServer(t, Options{Backend: newFake(t), Password: "secret"})
		near, far := net.Pipe() // it has no buffer
		s.startSession(far, true, false)
		p := peerOf(t, near)
		const commands = 5000
		go func() {
			_, _ = io.WriteString(near, strings.Repeat("PING\n", commands)) // see the replies
		}()
		bubble.Settle()
		if n := s.stats.Commands.Load(); n > 500 {
			t.Errorf("%d replies wait for the client", n)
		}
		for range commands {
			p.expectPrefixes("-NOAUTH")
		}
	})
}

// Nothing refers to the buffer of a large request once it is answered.
func TestLargeRequestIsFreed(t *testing.T) {
	srv := newUnlistenedServer(t, Options{Backend: newFake(t)})
	for _, command := range []string{
		"SET k", "HSET h f", "RPUSH l", "XADD x * f", "HGET h", "SISMEMBER s", "ZSCORE z",
	} {
		request := encode(append(strings.Fields(command), value100k+value100k)...)
		s := newSession(srv, 1, "here", "there", false)
		execute := func(input string) {
			s.Input().Feed([]byte(input))
			if s.Step(t.Context()) == conn.Waiting {
				<-s.ResultReady()
				s.SettleBatch()
			}
			for s.batchInProgress() { // a batch of reads yields after a millisecond
				s.Step(t.Context())
			}
		}
		execute(encode("PING") + request)
		buffer := weak.Make(&s.batch.entries[1].args[1][0])
		s.Step(t.Context())
		runtime.GC()
		if buffer.Value() != nil {
			t.Errorf("%s: the request is still in memory", command)
		}

		execute(encode("MULTI") + request)
		queued := weak.Make(&s.tx.queued[0].args[1][0])
		s.Step(t.Context())
		execute(encode("EXEC"))
		s.Step(t.Context())
		runtime.GC()
		if queued.Value() != nil {
			t.Errorf("%s: the transaction is still in memory", command)
		}
		s.Close()
	}
}

func TestIdleConnectionsFreeBuffers(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		p := newSimulatedPair(t)
		plain, subscriber := p.connect(p.standby), p.connect(p.standby)
		subscriber.do("HELLO 3")
		subscriber.do("CLIENT TRACKING ON")
		for _, c := range []*peer{plain, subscriber} {
			c.args("SET", "k", strings.Repeat("x", 200<<10), "XX")
			c.args("ECHO", strings.Repeat("x", 40<<10))
		}
		passTime(10 * time.Second)
		for _, s := range append(p.standby.sessions(), p.active.sessions()...) {
			if n := s.Input().Cap() + s.out.Cap(); n > 2*idleBufferBytes {
				t.Errorf("%s keeps %d bytes", s.info.Addr, n)
			}
		}
		for _, c := range []*peer{plain, subscriber} {
			c.send("PING\r\n")
			c.expectPrefixes("+PONG")
		}
	})
}
