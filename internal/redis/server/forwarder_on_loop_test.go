//go:build integration

package server

import (
	"bufio"
	"crypto/tls"
	"net"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"repld/internal/redis/backend"
)

// loopForwarding is a client of a standby whose next request an event loop sends.
type loopForwarding struct {
	*peer
	forwarder       *fakeForwarder
	standby, active *Server
	backend         *fakeBackend // of the active
	direct          *peer        // a client of the active
	other           *peer        // a second client of the standby
	stream          net.Conn
}

func newLoopForwarding(t *testing.T) *loopForwarding {
	l := &loopForwarding{forwarder: &fakeForwarder{changed: make(chan struct{})}, backend: newFake(t)}
	var path string
	l.active, path = startServer(t, Options{Backend: l.backend})
	l.direct = dial(t, path)
	l.forwarder.open, l.stream = channelsTo(t, l.active)
	local := newFake(t)
	makeStandby(local)
	l.standby, path = startServer(t, Options{Backend: local, Forward: l.forwarder, ForwardWait: 30 * time.Second})
	l.other = dial(t, path)
	expect(t, l.other.pipeline("RPUSH jobs a"), ":1") // leaves an idle link
	l.peer = dial(t, path)
	return l
}

// sendFromLoop sends a command, and waits until an event loop has forwarded it.
func (l *loopForwarding) sendFromLoop(args ...string) {
	l.t.Helper()
	l.send(encode(args...))
	eventually(l.t, "an event loop has sent the request", func() bool {
		return slices.ContainsFunc(l.standby.sessions(), func(s *Session) bool { return s.fwd.inFlight.Load() != nil })
	})
}

// R13, R21: a request whose stream fails is never repeated.
func TestLoopRequestLosesItsAnswer(t *testing.T) {
	for want, command := range map[string][]string{
		":1":  {"INCR", "n"},
		"+OK": {"EVAL", "return redis.call('SET', KEYS[1], 1)", "1", "n"},
	} {
		l := newLoopForwarding(t)
		release := l.backend.holdResults(t)
		l.sendFromLoop(command...)
		eventually(t, "the active has executed it", func() bool { return len(l.backend.done) == 1 })
		open, _ := channelsTo(t, l.active)
		l.forwarder.set(false, open)
		_ = l.stream.Close()
		eventually(t, "the standby has noticed", func() bool {
			return !slices.ContainsFunc(l.standby.sessions(), func(s *Session) bool { return s.fwd.inFlight.Load() != nil })
		})
		release()
		expect(t, []string{l.reply(), l.do("GET n")}, want, `"1"`)
	}
}

func TestLoopRequestIsRefusedAndSentAgain(t *testing.T) {
	l := newLoopForwarding(t)
	l.backend.set(func(f *fakeBackend) { f.knobs.refuse = backend.LoadingError() })
	l.send(encode("INCR", "n"))
	eventually(t, "the request is refused", func() bool { return l.backend.refused.Load() > 0 })
	l.backend.set(func(f *fakeBackend) { f.knobs.refuse = nil })
	expect(t, []string{l.reply(), l.do("INCR n")}, ":1", ":2")
}

func TestLoopRequestWithLargeAnswer(t *testing.T) {
	l, value := newLoopForwarding(t), strings.Repeat("v", 300<<10)
	l.direct.args("SET", "k", value)
	expect(t, l.pipeline("GET k", "LLEN jobs"), `"`+value+`"`, ":1")
}

// R25: nothing is taken for a client that leaves while the active holds its request.
func TestLoopRequestOfClientThatLeaves(t *testing.T) {
	l := newLoopForwarding(t)
	l.direct.do("CLIENT PAUSE 60000 WRITE")
	l.sendFromLoop("LPOP", "jobs")
	_ = l.conn.Close()
	eventually(t, "the link has ended", func() bool { return len(l.active.sessions()) == 1 })
	l.direct.do("CLIENT UNPAUSE")
	expect(t, []string{l.direct.do("LLEN jobs")}, ":1")
}

func TestCloseAnswersLoopRequest(t *testing.T) {
	l := newLoopForwarding(t)
	l.backend.holdResults(t)
	l.sendFromLoop("INCR", "n")
	if err := l.standby.Close(); err != nil {
		t.Fatal(err)
	}
	expect(t, []string{l.reply()}, "-"+unknownWrite)
}

// R25: a pop that an event loop has sent ends like any other, and takes nothing afterwards.
func TestLoopPopEnds(t *testing.T) {
	unblock := func(l *loopForwarding, id string) {
		expect(t, []string{l.other.do("CLIENT UNBLOCK " + id + " ERROR")}, ":1")
	}
	for want, end := range map[string]func(l *loopForwarding, id string){
		`["q" "x"]`:          func(l *loopForwarding, _ string) { l.direct.do("RPUSH q x") },
		"-" + unblockedReply: unblock,
		"":                   func(l *loopForwarding, _ string) { _ = l.conn.Close() },
	} {
		l := newLoopForwarding(t)
		id := l.do("CLIENT ID")[1:]
		l.sendFromLoop("BLPOP", "q", "0")
		eventually(t, "it blocks", func() bool { return blockedOn(l.active) && blockedOn(l.standby) })
		end(l, id)
		if want != "" {
			expect(t, []string{l.reply()}, want)
		}
		eventually(t, "it has ended", func() bool { return !blockedOn(l.active) && !blockedOn(l.standby) })
		expect(t, []string{l.direct.do("RPUSH q y"), l.direct.do("LLEN q")}, ":1", ":1")
	}
}

func blockedOn(s *Server) bool {
	return slices.ContainsFunc(s.sessions(), func(s *Session) bool { return s.blocker.blocked() })
}

// R25: a message from the active moves the pop to a goroutine, which must then watch the client.
func TestLoopPopNoticesTLSCloseAfterProgress(t *testing.T) {
	l := newLoopForwarding(t)
	web := httptest.NewTLSServer(nil) // only for its certificate
	web.Close()
	port, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	secure := tlsListener{port, &tls.Config{Certificates: web.TLS.Certificates}}
	go func() { _ = l.standby.ServeAsActive(secure, false) }() // until the server is shut down
	worker, err := tls.Dial("tcp", port.Addr().String(), &tls.Config{InsecureSkipVerify: true})
	if err != nil {
		t.Fatal(err)
	}
	defer worker.Close()
	l.peer = &peer{t: t, conn: worker, r: bufio.NewReader(worker)}
	l.sendFromLoop("BLPOP", "q", "0")
	eventually(t, "it blocks", func() bool { return blockedOn(l.active) })
	for _, s := range l.active.sessions() {
		if s.relayed && s.served.SendProgress(1000) != nil {
			t.Fatal("the link has failed")
		}
	}
	eventually(t, "it has left the loop", func() bool {
		return !slices.ContainsFunc(l.standby.sessions(), func(s *Session) bool { return s.fwd.inFlight.Load() != nil })
	})
	if err := worker.CloseWrite(); err != nil {
		t.Fatal(err)
	}
	eventually(t, "it has ended", func() bool { return !blockedOn(l.active) })
}

func TestLoopTransactionKeepsItsWatch(t *testing.T) {
	l := newLoopForwarding(t)
	l.do("WATCH n")
	l.direct.do("INCR n")
	l.pipeline("MULTI", "INCR n", "EXEC")
	expect(t, []string{l.do("GET n")}, `"1"`)

	expect(t, l.pipeline("MULTI", "INCR n"), "+OK", "+QUEUED")
	release := l.backend.holdResults(t)
	l.sendFromLoop("EXEC")
	release()
	expect(t, []string{l.reply()}, "[:2]")
}

func TestLoopForwardsWhatFollowsRefusedMulti(t *testing.T) {
	l := newLoopForwarding(t)
	expect(t, l.pipeline("MULTI now", "INCR n", "EXEC")[1:], ":1", "-ERR EXEC without MULTI")
}

func TestMonitorOfStandbyShowsDatabase(t *testing.T) {
	l := newLoopForwarding(t)
	l.do("SELECT 3")
	l.other.do("MONITOR")
	l.do("INCR n")
	if line := l.other.reply(); !strings.Contains(line, "[3 ") {
		t.Errorf("%s, want database 3", line)
	}
}
