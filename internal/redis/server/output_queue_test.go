//go:build integration

package server

import (
	"bufio"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"repld/internal/base/tlsio"
	"repld/internal/redis/conn"
)

// opaqueListener hides the concrete type of its connections, so that each gets its own goroutine.
type opaqueListener struct{ net.Listener }

func (l opaqueListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	return struct{ net.Conn }{c}, err
}

// tlsListener completes the handshake before it returns a connection.
type tlsListener struct {
	net.Listener
	config *tls.Config
}

func (l tlsListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return tlsio.Accept(context.Background(), c, l.config)
}

// dialers starts a server and returns a dial function for each kind of connection.
func dialers(t *testing.T, o Options) (*Server, map[string]func() *peer) {
	s, path := startServer(t, o)
	kinds := map[string]func() *peer{"unix": func() *peer { return dial(t, path) }}
	for name, network := range map[string]string{"tcp": "tcp", "tls": "tcp", "apart": "unix"} {
		addr := "127.0.0.1:0"
		if network == "unix" {
			addr = filepath.Join(t.TempDir(), "s.sock")
		}
		l, err := net.Listen(network, addr)
		if err != nil {
			t.Fatal(err)
		}
		served := l
		switch name {
		case "apart":
			served = opaqueListener{l}
		case "tls":
			web := httptest.NewTLSServer(nil) // only for its certificate
			web.Close()
			served = tlsListener{l, &tls.Config{Certificates: web.TLS.Certificates}}
		}
		go func() { _ = s.Serve(served, false) }() // until the server is shut down
		kinds[name] = func() *peer {
			conn, err := net.Dial(network, l.Addr().String())
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { _ = conn.Close() })
			if err := conn.SetDeadline(time.Now().Add(20 * time.Second)); err != nil {
				t.Fatal(err)
			}
			if name == "tls" {
				secure := tls.Client(conn, &tls.Config{InsecureSkipVerify: true})
				if conn = secure; secure.Handshake() != nil {
					t.Fatal("the handshake failed")
				}
			}
			return &peer{t: t, conn: conn, r: bufio.NewReader(conn)}
		}
	}
	return s, kinds
}

// A client that sends its whole pipeline before it reads is served on any kind of connection, even
// if neither the requests nor the replies fit in the socket buffers.
// Faults: K4 (a client that does not read)
func TestPipelineIsSentBeforeItIsRead(t *testing.T) {
	_, kinds := dialers(t, Options{Backend: newFake(t)})
	f, _, remote := standby(t, 30*time.Second)
	_, open := activeNode(t)
	f.set(false, open)
	kinds["forwarded"] = func() *peer { return dial(t, remote) }
	const count = 40000
	for name, dial := range kinds {
		t.Run(name, func(t *testing.T) {
			p := dial()
			p.args("SET", "k", strings.Repeat("v", 100))
			p.send(strings.Repeat(encode("GET", "k")+encode("SETRANGE", "k", "0", strings.Repeat("w", 100)), count))
			want := strings.Repeat("$100\r\n"+strings.Repeat("w", 100)+"\r\n:100\r\n", count-1)
			p.reply()
			p.reply()
			got := make([]byte, len(want))
			if _, err := io.ReadFull(p.r, got); err != nil || string(got) != want {
				t.Fatalf("the replies are others, or end with %v", err)
			}
			if got := p.do("PING"); got != "+PONG" {
				t.Errorf("then PING is answered %s", got)
			}
		})
	}
}

// A client that keeps sending and never reads is disconnected at the output limit, and the server
// buffers no more than that.
// Security: SEC12.
// Faults: K4 (replies that are not read)
func TestUnreadRepliesEndAtTheLimit(t *testing.T) {
	s, kinds := dialers(t, Options{Backend: newFake(t), MaxOutputBytes: 1 << 20, WriteTimeout: 200 * time.Millisecond})
	n := uint64(0)
	for name, dial := range kinds {
		p := dial()
		p.send(encode("SET", "k", strings.Repeat("v", 64<<10)))
		request := strings.Repeat(encode("GET", "k"), 1000)
		for err := error(nil); err == nil; {
			if _, err = io.WriteString(p.conn, request); errors.Is(err, os.ErrDeadlineExceeded) {
				t.Fatalf("%s: still connected", name)
			}
		}
		n++
		eventually(t, "the end is counted", func() bool { return s.Stats().WriteTimeouts == n })
	}
}

// A client that reads slowly gets backpressure and is not disconnected, however many replies it
// requests.
func TestSlowReaderIsServed(t *testing.T) {
	_, kinds := dialers(t, Options{Backend: newFake(t), MaxOutputBytes: 1 << 20})
	value := strings.Repeat("v", 200<<10)
	for name, dial := range kinds {
		t.Run(name, func(t *testing.T) {
			p := dial()
			p.args("SET", "k", value)
			// A failure shows up as missing replies below.
			go func() { _, _ = io.WriteString(p.conn, strings.Repeat(encode("GET", "k"), 40)) }()
			for range 40 {
				if got := p.reply(); len(got) != len(value)+2 {
					t.Fatalf("got %.100s", got)
				}
			}
		})
	}
}

// Pending replies still reach a client that has stopped sending.
func TestRepliesAfterTheLastRequest(t *testing.T) {
	_, path := startServer(t, Options{Backend: newFake(t)})
	p := dial(t, path)
	p.args("SET", "k", strings.Repeat("v", 1<<20))
	p.send(strings.Repeat(encode("GET", "k"), 8))
	if err := p.conn.(*net.UnixConn).CloseWrite(); err != nil {
		t.Fatal(err)
	}
	for range 8 {
		if got := p.reply(); len(got) != 1<<20+2 {
			t.Fatalf("got %.100s", got)
		}
	}
	p.expectClosed()
}

// R12: a session holds no view while it waits for its client, because replacing the state waits.
func TestNoViewIsOpenDuringFlush(t *testing.T) {
	srv, path := startServer(t, Options{Backend: newFake(t)})
	dial(t, path).args("SET", "k", strings.Repeat("v", 100<<10))
	s := newSession(srv, 0, "client", "server", false)
	defer s.Close()
	s.Input().Feed([]byte(strings.Repeat(encode("GET", "k"), 300)))
	flushes := 0
	for ; s.Step(t.Context()) == conn.Flush; flushes++ {
		if s.ClearOutput(); s.reads.view != nil {
			t.Fatal("a view is open")
		}
	}
	if flushes < 100 {
		t.Errorf("the replies were sent in %d parts", flushes)
	}
}

// The socket fills in the middle of a message, or of its TLS record.
func TestLateSubscriberGetsEveryMessage(t *testing.T) {
	_, kinds := dialers(t, Options{Backend: newFake(t)})
	for name, connect := range kinds {
		const messages = 600
		payload := func(i int) string { return strings.Repeat(strconv.Itoa(1000+i), 5000) }
		subscriber, publisher := connect(), connect()
		subscriber.do("SUBSCRIBE " + name)
		for i := range messages {
			publisher.send(encode("PUBLISH", name, payload(i)))
			if got := publisher.reply(); got != ":1" {
				t.Fatalf("%s: PUBLISH %d returns %s", name, i, got)
			}
		}
		for i := range messages {
			if got := subscriber.reply(); got != fmt.Sprintf(`["message" %q %q]`, name, payload(i)) {
				t.Fatalf("%s: message %d is %.50s", name, i, got)
			}
		}
	}
}
