package server

import (
	"io"
	"net"
	"strings"
	"testing"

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
			_, _ = io.WriteString(near, strings.Repeat("PING\n", commands)) // or replies are missing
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
