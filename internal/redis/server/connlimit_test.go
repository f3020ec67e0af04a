//go:build integration

package server

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"repld/internal/base/connlimit"
	"repld/internal/redis/backend"
)

// serveTCP adds a TCP listener to s and returns a function that connects to it.
func serveTCP(t *testing.T, s *Server, auth bool) func() *peer {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	ended := make(chan error, 1)
	go func() { ended <- s.Serve(l, auth) }()
	t.Cleanup(func() {
		if err := s.Close(); err != nil {
			t.Error(err)
		}
		if err := <-ended; !errors.Is(err, backend.ErrClosed) {
			t.Error(err)
		}
	})
	return func() *peer {
		t.Helper()
		conn, err := net.Dial("tcp", l.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = conn.Close() })
		return peerOf(t, conn)
	}
}

// lockedBuffer is a log that sessions write while a test reads it.
type lockedBuffer struct {
	mu sync.Mutex
	b  bytes.Buffer
}

func (l *lockedBuffer) Write(b []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.Write(b)
}

func (l *lockedBuffer) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.String()
}

// Silent unauthenticated connections fill the TCP limit. A local service can still connect, and so
// can a TCP client with the password. Authenticated clients stay connected, and logging is
// rate-limited.
//
// Security: SEC3.
// Faults: K5 (unauthenticated connections fill all slots)
func TestUnauthenticatedFloodDoesNotLockOutClients(t *testing.T) {
	var log lockedBuffer
	s, path := startServer(t, Options{Backend: newFake(t), Password: "p", MaxClients: 20, Logger: slog.New(slog.NewTextHandler(&log, nil))})
	tcp := serveTCP(t, s, true)
	first := tcp()
	if got := first.do("AUTH p"); got != "+OK" {
		t.Fatal(got)
	}
	unauthenticated := make([]*peer, 100)
	for i := range unauthenticated {
		unauthenticated[i] = tcp()
	}
	for what, p := range map[string]*peer{"the service on this host": dial(t, path), "a client over TCP": tcp()} {
		if got := p.do("AUTH p"); got != "+OK" {
			t.Errorf("%s is answered %s", what, got)
		}
	}
	if got := first.do("PING"); got != "+PONG" {
		t.Errorf("who was there before is answered %s", got)
	}
	unauthenticated[0].expectClosed()
	if n := strings.Count(log.String(), "\n"); n > 3 {
		t.Errorf("%d log lines:\n%s", n, log.String())
	}
}

// A client that must authenticate is disconnected if it stays silent or sends a partial request. If
// no login is required, a silent client may stay.
// Security: SEC3.
func TestLoginTimeout(t *testing.T) {
	s, path := startServer(t, Options{Backend: newFake(t), Password: "p", LoginTimeout: 2 * time.Second})
	silent, slow, free := dial(t, path), dial(t, path), serveTCP(t, s, false)()
	slow.send("*3\r\n$3\r\nSE")
	silent.expectClosed()
	slow.expectClosed()
	if got := free.do("PING"); got != "+PONG" {
		t.Error(got)
	}
}

// Commands in the body of an HTTP request are not executed, because a web page can make a browser
// send one to this host. The preceding line gets the same reply as in Redis.
// Security: SEC5.
func TestHTTPRequestExecutesNothing(t *testing.T) {
	_, path := startServer(t, Options{Backend: newFake(t)})
	p := dial(t, path)
	p.do("SET precious 1")
	for _, request := range []string{
		"POST / HTTP/1.1\r\nHost: here\r\n\r\nFLUSHALL\r\n",
		"GET / HTTP/1.1\r\nhost: here\r\nX: y\r\n\r\nFLUSHALL\r\n",
		"*1\r\n$4\r\nPoSt\r\nFLUSHALL\r\n",
		"MULTI\r\nFLUSHALL\r\nHost: here\r\nEXEC\r\n",
	} {
		web := dial(t, path)
		web.send(request)
		if out, err := io.ReadAll(web.conn); err != nil || strings.Contains(string(out), "HTTP'") {
			t.Errorf("%q: %q, %v", request, out, err)
		}
	}
	if got := p.do("GET precious"); got != `"1"` {
		t.Errorf("the key is %s", got)
	}
}

// Before authentication, a connection can make the node buffer only one small request.
// Security: SEC12.
func TestRequestLimitsBeforeLogin(t *testing.T) {
	_, path := startServer(t, Options{Backend: newFake(t), Password: "p"})
	long := strings.Repeat("x", 16<<10)
	p := dial(t, path)
	if got := p.do("HELLO 3 AUTH default " + long); !strings.HasPrefix(got, "-WRONGPASS") {
		t.Errorf("one long password: %.80s", got)
	}
	for _, request := range []string{"*10\r\n$16384\r\n" + long + "\r\n$16384\r\n", "PING " + long + long} {
		p := dial(t, path)
		p.send(request)
		if got := p.reply(); !strings.HasPrefix(got, "-ERR Protocol error") {
			t.Errorf("%.20q…: %.80s", request, got)
		}
	}
}

// Repeated wrong passwords are answered with a growing delay and logged once. Other clients are not
// delayed, nor is the same client with the right password.
// Security: SEC6.
func TestWrongPasswordsAreThrottled(t *testing.T) {
	var log lockedBuffer
	notes := connlimit.NewLogLimiter(slog.New(slog.NewTextHandler(&log, nil)), nil)
	_, path := startServer(t, Options{Backend: newFake(t), Password: "p", LogLimiter: notes})
	p := dial(t, path)
	const guesses = 12
	began := time.Now()
	p.send(strings.Repeat(encode("AUTH", "guess-7f"), guesses) + encode("AUTH", "p") + encode("PING"))
	for i := range guesses {
		if got := p.reply(); got != "-"+errWrongPass {
			t.Fatalf("guess %d: %s", i+1, got)
		}
	}
	if took := time.Since(began); took < 200*time.Millisecond {
		t.Errorf("%d guesses took %v", guesses, took)
	}
	expect(t, []string{p.reply(), p.reply()}, "+OK", "+PONG")
	if got := log.String(); strings.Count(got, "wrong password") != 1 || strings.Contains(got, "guess-7f") {
		t.Error(got)
	}
	quiet := dial(t, path) // suppressed replies are not sent after the delay either
	quiet.do("AUTH p")
	quiet.send(encode("CLIENT", "REPLY", "SKIP") + encode("AUTH", "x") + encode("PING"))
	if got := quiet.reply(); got != "+PONG" {
		t.Error(got)
	}
}

// A reloaded password applies immediately, and clients that used the old one must reconnect.
func TestPasswordReload(t *testing.T) {
	s, path := startServer(t, Options{Backend: newFake(t), Password: "old"})
	p := dial(t, path)
	p.do("AUTH old")
	if n := s.SetPassword("old"); n != 0 {
		t.Errorf("%d connections closed for the same password", n)
	}
	if n := s.SetPassword("new"); n != 1 {
		t.Errorf("%d connections closed", n)
	}
	p.expectClosed()
	q := dial(t, path)
	expect(t, []string{q.do("AUTH old"), q.do("AUTH new")}, "-"+errWrongPass, "+OK")
}

// A "default" user in the ACL file also applies to listeners that require no login.
func TestDefaultUserFromACLFile(t *testing.T) {
	s, _ := startServer(t, Options{Backend: newFake(t), ACL: readACL(t, "user default on >d ~a* +@read +@connection\nuser shop on >s ~* +@all")})
	p := serveTCP(t, s, false)()
	const noAuth = "-NOAUTH Authentication required."
	expect(t, []string{p.do("FLUSHALL"), p.do("AUTH shop s"), p.do("SET a 1"), p.do("RESET"), p.do("SET a 1"), p.do("AUTH d"), p.do("GET a"), p.do("GET b")},
		noAuth, "+OK", "+OK", "+RESET", noAuth, "+OK", `"1"`, "-"+noPermKeys)
	if n := s.SetACL(readACL(t, "user default off\nuser shop on >s ~* +@all")); n != 1 {
		t.Errorf("%d connections closed", n)
	}
	p.expectClosed()
}

// Channel permissions work as in Redis 7. A user starts with none, and may subscribe to a pattern
// only if it is one of the user's own.
func TestChannelPermissions(t *testing.T) {
	a := readACL(t, "user none on >x +@all\nuser some on >x &news.* &log\nuser all on >x allchannels\nuser gone on >x &a resetchannels")
	for _, x := range []struct {
		user, name string
		pattern    bool
		ok         bool
	}{
		{"none", "news.x", false, false}, {"some", "news.x", false, true}, {"some", "log", false, true}, {"some", "logs", false, false},
		{"some", "news.*", true, true}, {"some", "news.x*", true, false}, {"some", "*", true, false}, {"all", "*", true, true}, {"all", "x", false, true}, {"gone", "a", false, false},
	} {
		if got := a.Users[x.user].MayAccessChannel([]byte(x.name), x.pattern); got != x.ok {
			t.Errorf("%s, %s (pattern %v): %v", x.user, x.name, x.pattern, got)
		}
	}
}

// No error about an ACL file quotes what may be a password.
// Security: SEC16.
func TestACLErrorsKeepSecrets(t *testing.T) {
	for _, rule := range []string{"hunter2", "+hunter2", "-@hunter2", "%hunter2", "#hunter2", "on hunter2 +@all"} {
		if _, err := ParseACL(fmt.Sprintf("user a on >x\nuser b %s", rule)); err == nil || strings.Contains(err.Error(), "hunter2") || !strings.Contains(err.Error(), "line 2") {
			t.Errorf("%s: %v", rule, err)
		}
	}
}
