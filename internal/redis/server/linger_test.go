//go:build integration

package server

import (
	"context"
	"net"
	"strings"
	"testing"

	"repld/internal/redis/ending"
)

// R25: input that arrives after a close makes the kernel discard the replies that it has not sent.
func TestCloseDeliversReplies(t *testing.T) {
	closes := map[string]func(s *Server, other *peer) error{
		"stop": func(s *Server, _ *peer) error { return s.Shutdown(context.Background()) },
		"demotion": func(s *Server, _ *peer) error {
			s.DisconnectClients("test")
			return nil
		},
		"kill": func(_ *Server, other *peer) error {
			_, err := other.conn.Write([]byte("CLIENT KILL ID 1\r\n"))
			return err
		},
	}
	for name, closeClient := range closes {
		t.Run(name, func(t *testing.T) {
			s, path := startServer(t, Options{Backend: newFake(t)})
			p := serveTCP(t, s, false)()
			job := strings.Repeat("j", 256<<10)
			p.args("RPUSH", "jobs", job)
			session, other := s.session(1), dial(t, path)
			if err := p.conn.(*net.TCPConn).SetReadBuffer(16 << 10); err != nil {
				t.Fatal(err)
			}
			p.send(encode("LPOP", "jobs"))
			eventually(t, "the reply is written", func() bool { return s.Stats().NetOutput > uint64(len(job)) })
			closed := make(chan error, 1)
			go func() { closed <- closeClient(s, other) }()
			eventually(t, "the connection ends", func() bool { return !session.end.Allows(ending.Start) })
			p.send(encode("PING"))
			if got := p.reply(); len(got) < len(job) {
				t.Errorf("got %.80s", got)
			}
			if err := <-closed; err != nil {
				t.Error(err)
			}
		})
	}
}
