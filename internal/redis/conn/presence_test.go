//go:build integration

package conn

import (
	"crypto/tls"
	"io"
	"net"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"
)

// tlsPair returns both ends of a TLS connection after the handshake.
func tlsPair(t *testing.T, version uint16) (client, server *tls.Conn) {
	t.Helper()
	web := httptest.NewTLSServer(nil) // only for its certificate
	web.Close()
	far, near := socketPair(t, "tcp", "127.0.0.1:0")
	server = tls.Server(near, &tls.Config{Certificates: web.TLS.Certificates})
	client = tls.Client(far, &tls.Config{InsecureSkipVerify: true, MinVersion: version, MaxVersion: version})
	done := make(chan error, 1)
	go func() { done <- server.Handshake() }()
	if err := client.Handshake(); err != nil || <-done != nil {
		t.Fatalf("the handshake failed: %v", err)
	}
	return client, server
}

// R25: a wait ends however the client leaves, and the input before that is kept.
func TestPresenceSeesEveryClose(t *testing.T) {
	ways := map[string]func(c *tls.Conn) error{
		"close":        (*tls.Conn).Close,
		"close_notify": (*tls.Conn).CloseWrite,
		"socket":       func(c *tls.Conn) error { return c.NetConn().Close() },
		"half-close":   func(c *tls.Conn) error { return c.NetConn().(*net.TCPConn).CloseWrite() },
	}
	for _, version := range []uint16{tls.VersionTLS12, tls.VersionTLS13} {
		for name, leave := range ways {
			t.Run(tls.VersionName(version)+"/"+name, func(t *testing.T) {
				client, server := tlsPair(t, version)
				var ended atomic.Bool
				p := NewPresence(server, newEnding(t, func() { ended.Store(true) }))
				p.Watch()
				if _, err := io.WriteString(client, "QUIT\r\n"); err != nil || p.Left() {
					t.Fatalf("before the close: error %v, left %v", err, p.Left())
				}
				if err := leave(client); err != nil {
					t.Fatal(err)
				}
				eventually(t, "the wait ends", ended.Load)
				p.StopWatching()
				if got, _ := io.ReadAll(p); string(got) != "QUIT\r\n" {
					t.Errorf("read %q", got)
				}
			})
		}
	}
}

// Left needs no goroutine, and looks behind unread input.
func TestPresenceAsksTheKernel(t *testing.T) {
	client, server := tlsPair(t, tls.VersionTLS13)
	p := NewPresence(server, newEnding(t, func() {}))
	if _, err := io.WriteString(client, "QUIT\r\n"); err != nil || p.Left() {
		t.Fatalf("before the close: error %v, left %v", err, p.Left())
	}
	_ = client.NetConn().Close()
	eventually(t, "the client has left", p.Left)
}

// Deadlines do not end a wait, and input beyond the limit of reading ahead arrives in order.
func TestPresenceKeepsInput(t *testing.T) {
	client, server := net.Pipe()
	p := NewPresence(server, newEnding(t, func() {}))
	p.Watch()
	_ = server.SetReadDeadline(time.Unix(1, 0))
	want := strings.Repeat("0123456789", maxReadAhead/2)
	if _, err := io.WriteString(client, want[:maxReadAhead]); err != nil || p.Left() {
		t.Fatalf("error %v, left %v", err, p.Left())
	}
	go func() {
		_, _ = io.WriteString(client, want[maxReadAhead:])
		_ = client.Close()
	}()
	p.StopWatching()
	if got, err := io.ReadAll(p); err != nil || string(got) != want {
		t.Errorf("read %d bytes of %d, and error %v", len(got), len(want), err)
	}
}
