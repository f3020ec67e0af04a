package server

import (
	"bufio"
	"context"
	"errors"
	"io"
	"net"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"repld/internal/base/unixsocket"
	"repld/internal/kv"
	"repld/internal/redis/backend"
	"repld/internal/redis/pubsub"
	"repld/test/support/respclient"
	"repld/test/support/testenv"
)

// startServer serves o, whose Backend must be set, on a unix socket and returns its path.
func startServer(t testing.TB, o Options) (*Server, string) {
	t.Helper()
	if f, ok := o.Backend.(*fakeBackend); ok {
		o.Modules = f.store.Modules
	}
	if o.StateVersion == nil {
		o.StateVersion = stateVersion(kv.LatestVersion)
	}
	s, err := New(o)
	if err != nil {
		t.Fatal(err)
	}
	publishWhenApplied(s)
	path := filepath.Join(t.TempDir(), "s.sock")
	l, err := unixsocket.Listen(path, 0o600)
	if err != nil {
		t.Fatal(err)
	}
	served := make(chan error, 1)
	go func() { served <- s.Serve(l, true) }()
	t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
		defer cancel()
		if err := s.Shutdown(ctx); err != nil {
			t.Errorf("shutdown: %v", err)
		}
		if err := <-served; !errors.Is(err, backend.ErrClosed) {
			t.Errorf("serve: %v, want ErrClosed", err)
		}
	})
	return s, path
}

// publishWhenApplied makes a fake Backend release the messages of its records, as a group does.
func publishWhenApplied(s *Server) {
	if f, ok := s.opts.Backend.(interface{ addHub(*pubsub.Hub) }); ok {
		f.addHub(&s.messages)
	}
}

// dialer opens connections to a server, for difftest.
func dialer(path string) func() (net.Conn, error) {
	return func() (net.Conn, error) { return net.Dial("unix", path) }
}

// peer is a raw client connection for tests.
type peer struct {
	t    testing.TB
	conn net.Conn
	r    *bufio.Reader
}

func dial(t testing.TB, path string) *peer {
	t.Helper()
	conn, err := net.Dial("unix", path)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	return peerOf(t, conn)
}

func peerOf(t testing.TB, conn net.Conn) *peer {
	t.Helper()
	p := &peer{t: t, conn: conn, r: bufio.NewReader(conn)}
	p.resetDeadline()
	return p
}

// resetDeadline sets the timeout for the next reply.
func (p *peer) resetDeadline() {
	p.t.Helper()
	if err := p.conn.SetDeadline(time.Now().Add(20 * time.Second)); err != nil {
		p.t.Fatal(err)
	}
}

func (p *peer) send(raw string) {
	p.t.Helper()
	p.resetDeadline()
	if _, err := io.WriteString(p.conn, raw); err != nil {
		p.t.Fatal(err)
	}
}

// do sends a command line, split at spaces, and returns the reply as text: see render.
func (p *peer) do(line string) string {
	p.t.Helper()
	p.send(encode(strings.Fields(line)...))
	return p.reply()
}

func (p *peer) args(args ...string) string {
	p.t.Helper()
	p.send(encode(args...))
	return p.reply()
}

func (p *peer) reply() string {
	p.t.Helper()
	s, err := render(p.r)
	if err != nil {
		p.t.Fatalf("reading a reply: %v", err)
	}
	return s
}

// expectClosed checks that the server closes the connection without sending anything more.
func (p *peer) expectClosed() {
	p.t.Helper()
	if b, err := p.r.ReadByte(); !errors.Is(err, io.EOF) {
		p.t.Fatalf("got byte %q and error %v, want the connection closed", b, err)
	}
}

func stateVersion(v int) func() int { return func() int { return v } }

func encode(args ...string) string { return respclient.Encode(args...) }

// render reads one reply and writes it on one line: +OK, -ERR …, :1, "bulk", nil, [a b], {k v}.
func render(r *bufio.Reader) (string, error) {
	reply, err := respclient.Read(r)
	return reply.String(), err
}

// eventually waits until ok, and fails the test after a while.
func eventually(t testing.TB, what string, ok func() bool) {
	t.Helper()
	deadline := time.Now().Add(10 * time.Second)
	tick := time.NewTicker(time.Millisecond)
	defer tick.Stop()
	for !ok() {
		if time.Now().After(deadline) {
			testenv.TimedOut(t, "%s", what)
		}
		<-tick.C
	}
}

// pipeline sends the lines at once and returns their replies.
func (p *peer) pipeline(lines ...string) []string {
	p.t.Helper()
	var b strings.Builder
	for _, l := range lines {
		b.WriteString(encode(strings.Fields(l)...))
	}
	p.send(b.String())
	var replies []string
	for range lines {
		replies = append(replies, p.reply())
	}
	return replies
}

func expect(t *testing.T, got []string, want ...string) {
	t.Helper()
	for i := range want {
		if i >= len(got) || got[i] != want[i] {
			t.Errorf("reply %d: got %s, want %s (all: %s)", i, got[min(i, len(got)-1)], want[i], strings.Join(got, " | "))
		}
	}
}

func (p *peer) replies(n int) (all []string) {
	p.t.Helper()
	for range n {
		all = append(all, p.reply())
	}
	return all
}

// pushedMessages returns the push messages that p has received.
func (p *peer) pushedMessages() (list []string) {
	p.t.Helper()
	for p.send(encode("PING")); ; {
		m := p.reply()
		if m == "+PONG" || m == `["pong" ""]` {
			return list
		}
		list = append(list, m)
	}
}
