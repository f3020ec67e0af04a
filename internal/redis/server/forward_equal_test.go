//go:build integration

package server

import (
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"repld/wal"
)

// These tests hold R25 for forwarded commands.

// forwardedTo returns the socket of a standby, and the backend of its active.
func forwardedTo(t *testing.T) (path string, active *fakeBackend) {
	t.Helper()
	f, _, path := standby(t, time.Minute)
	active, open := activeNode(t)
	f.set(false, open)
	return path, active
}

func TestWatchSurvivesAFullAnswer(t *testing.T) {
	path, _ := forwardedTo(t)
	p, other := dial(t, path), dial(t, path)
	p.args("SET", "large", strings.Repeat("x", maxAnswerBytes/2+1))
	for _, want := range []string{"[:1]", "nil"} {
		p.do("WATCH w")
		// The writes make the active parse commands that it does not execute in the first answer.
		replies := p.pipeline("GET large", "GET large", "GET large", "INCR n", "GET large", "GET large", "DECR n")
		expect(t, []string{replies[3], replies[6]}, ":1", ":0")
		if want == "nil" {
			other.do("SET w changed")
		}
		expect(t, p.pipeline("MULTI", "INCR w", "EXEC"), "+OK", "+QUEUED", want)
	}
}

func TestForwardedXReadKeepsItsPosition(t *testing.T) {
	f, _, path := standby(t, time.Minute)
	first := newFake(t)
	old, oldPath := startServer(t, Options{Backend: first})
	f.set(false, linksTo(t, old))
	dial(t, oldPath).pipeline("SELECT 2", "XADD s 1-0 n old")
	reader := dial(t, path)
	reader.do("SELECT 2")
	reader.send("XREAD BLOCK 0 STREAMS none s $ $\r\n")
	first.awaitBlocked(1)

	next, nextPath := startServer(t, Options{Backend: newFake(t)})
	dial(t, nextPath).pipeline("SELECT 2", "XADD s 1-0 n old", "XADD s 2-0 n new")
	f.set(false, linksTo(t, next))
	_ = old.Close()
	expect(t, []string{reader.reply()}, `[["s" [["2-0" ["n" "new"]]]]]`)
}

// If the active does not tell what "$" stands for, the reader must reconnect.
func TestForwardedXReadWithoutItsPosition(t *testing.T) {
	f, _, path := standby(t, time.Minute)
	first := newFake(t)
	active, _ := startServer(t, Options{Backend: first})
	active.mu.Lock() // sessions are registered under this lock
	active.shared.Table.ByName["repld.lastids"].Arity = 100
	active.mu.Unlock()
	f.set(false, linksTo(t, active))
	reader := dial(t, path)
	reader.send("XREAD BLOCK 0 STREAMS s $\r\n")
	first.awaitBlocked(1)
	_ = active.Close()
	reader.expectClosed()
}

func TestUnblockForwardedCommand(t *testing.T) {
	path, active := forwardedTo(t)
	worker, p := dial(t, path), dial(t, path)
	unblock := "CLIENT UNBLOCK " + worker.do("CLIENT ID")[1:]
	for how, want := range map[string]string{"": "nil", " ERROR": "-" + unblockedReply} {
		worker.send("BLPOP q 0\r\n")
		active.awaitBlocked(1)
		expect(t, []string{p.do(unblock + how), worker.reply()}, ":1", want)
		expect(t, []string{p.do("RPUSH q a"), worker.do("LPOP q"), p.do(unblock)}, ":1", `"a"`, ":0")
	}
}

func TestKillForwardedScript(t *testing.T) {
	path, _ := forwardedTo(t)
	busy, p := dial(t, path), dial(t, path)
	busy.send(encode("EVAL_RO", "while true do end", "0"))
	eventually(t, "the script is killed", func() bool { return p.do("SCRIPT KILL") == "+OK" })
	if got := busy.reply(); !strings.Contains(got, "killed") {
		t.Errorf("the script's client got %s", got)
	}
}

func TestConnectionCommandsInForwardedTransaction(t *testing.T) {
	path, _ := forwardedTo(t)
	p := dial(t, path)
	id := p.do("CLIENT ID")
	replies := p.pipeline("MULTI", "CLIENT SETNAME me", "RPUSH l a b", "CLIENT ID", "LRANGE l 0 -1", "CLIENT GETNAME", "EXEC")
	expect(t, replies[6:], `[+OK :2 `+id+` ["a" "b"] "me"]`)
	replies = p.pipeline("WATCH l", "DEL l", "MULTI", "CLIENT SETNAME other", "EXEC", "CLIENT GETNAME")
	expect(t, replies[4:], "nil", `"me"`)
}

// The reply to a caching client's write waits until the standby has applied it. A standby that
// does not get that far invalidates everything.
func TestForwardedWriteInvalidatesOwnCache(t *testing.T) {
	b := newFake(t)
	makeStandby(b)
	active, open := activeNode(t)
	s, path := startServer(t, Options{Backend: b, Forward: &fakeForwarder{changed: make(chan struct{}), open: open}})
	frames := make(chan []*wal.Frame, 2)
	active.onApplied(func(f []*wal.Frame) { frames <- f })
	p := dial(t, path)
	p.pipeline("HELLO 3", "CLIENT TRACKING ON", "GET k")
	p.send("SET k 1\r\n")
	s.Applied(<-frames)
	expect(t, []string{p.reply(), p.reply()}, "+OK", `["invalidate" ["k"]]`)
	expect(t, []string{p.do("GET k"), p.do("SET k 2"), p.reply()}, `"1"`, "+OK", `["invalidate" nil]`)
}

// The listener of ServeAsActive forwards and says "master", although client.forward is off.
func TestServeAsActive(t *testing.T) {
	b := newFake(t)
	makeStandby(b)
	_, open := activeNode(t)
	f := &fakeForwarder{changed: make(chan struct{}), open: open}
	s, _ := startServer(t, Options{Backend: b, Messages: f, Password: "secret"})
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	go func() { _ = s.ServeAsActive(l, true) }() // until the server shuts down
	nc, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer nc.Close()
	p := peerOf(t, nc)
	expect(t, []string{p.do("INCR n"), p.do("AUTH secret"), p.do("INCR n")}, "-NOAUTH Authentication required.", "+OK", ":1")
	for line, want := range map[string]string{
		"ROLE": `["master"`, "HELLO": `"role" "master"`, "INFO replication": "role:master", "INFO keyspace": "db0:keys=1,",
	} {
		if got := p.do(line); !strings.Contains(got, want) {
			t.Errorf("%s: %s lacks %s", line, got, want)
		}
	}
	if id := parseInt(t, p.do("CLIENT ID")); id < 1<<32 || id >= 1<<53 {
		t.Errorf("the ID %d may also be that of a client of another node", id)
	}
	if n := s.DisconnectClients("failover"); n != 0 {
		t.Errorf("a failover closed %d connections", n)
	}
}

// pairOverSockets returns a standby and its active, with their sockets.
func pairOverSockets(t *testing.T) (standby, active *Server, standbyPath, activePath string) {
	t.Helper()
	active, activePath = startServer(t, Options{Backend: newFake(t)})
	b := newFake(t)
	makeStandby(b)
	f := &fakeForwarder{changed: make(chan struct{}), open: linksTo(t, active)}
	standby, standbyPath = startServer(t, Options{Backend: b, Forward: f})
	return standby, active, standbyPath, activePath
}

// A standby that shuts down delivers the job that the active has taken for a worker.
func TestStoppingStandbyDeliversTakenJob(t *testing.T) {
	standby, active, path, activePath := pairOverSockets(t)
	state := active.opts.Backend.(*fakeBackend)
	worker, p := dial(t, path), dial(t, activePath)
	worker.send("BLPOP jobs 0\r\n")
	state.awaitBlocked(1)
	commit := make(chan struct{})
	state.done <- func() { <-commit } // delays the results of later submissions
	p.send("RPUSH jobs a\r\n")
	state.awaitBlocked(0)
	stopped := make(chan error, 1)
	go func() { stopped <- standby.Shutdown(t.Context()) }()
	eventually(t, "the standby is stopping", func() bool { return standby.sessions()[0].presence.Left() })
	close(commit)
	expect(t, []string{worker.reply(), p.reply()}, `["jobs" "a"]`, ":1")
	if err := <-stopped; err != nil {
		t.Error(err)
	}
}

// serveOpaque returns a second socket of s, on which only a read notices a close, as with TLS.
func serveOpaque(t *testing.T, s *Server, path string) string {
	t.Helper()
	l, err := net.Listen("unix", path+"-opaque")
	if err != nil {
		t.Fatal(err)
	}
	go func() { _ = s.Serve(opaqueListener{l}, false) }() // until the server shuts down
	return l.Addr().String()
}

func awaitPaused(t *testing.T, s *Server, want int) {
	t.Helper()
	eventually(t, "the number of paused links is right", func() bool {
		return len(slices.DeleteFunc(s.sessions(), func(s *Session) bool { return !s.blocker.blocked() })) == want
	})
}

// A command that does not block, but is paused on the active, ends with its client or that role.
func TestPausedForwardedCommand(t *testing.T) {
	standby, active, path, activePath := pairOverSockets(t)
	p := dial(t, activePath)
	p.pipeline("RPUSH jobs a", "CLIENT PAUSE 600000 WRITE")
	for _, path := range []string{path, serveOpaque(t, standby, path)} {
		worker := dial(t, path)
		worker.do("WATCH k")
		worker.send("LPOP jobs\r\nMULTI\r\nEXEC\r\n")
		awaitPaused(t, active, 1)
		_ = worker.conn.Close()
		awaitPaused(t, active, 0)
		expect(t, []string{p.do("CLIENT UNPAUSE"), p.do("LLEN jobs"), p.do("CLIENT PAUSE 600000 WRITE")}, "+OK", ":1", "+OK")
	}

	dial(t, path).send("LPOP jobs\r\n")
	awaitPaused(t, active, 1)
	makeStandby(active.opts.Backend.(*fakeBackend))
	awaitPaused(t, active, 0)
}

// A client that leaves while a link to an unresponsive active is being opened has nothing taken.
func TestClientLeavesWhileLinkOpens(t *testing.T) {
	b, fail := newFake(t), make(chan struct{})
	defer close(fail)
	makeStandby(b)
	f := &fakeForwarder{changed: make(chan struct{}), open: func() (net.Conn, error) {
		<-fail
		return dialNoActive()
	}}
	s, path := startServer(t, Options{Backend: b, Forward: f})
	worker := dial(t, serveOpaque(t, s, path))
	worker.do("PING")
	worker.send("LPOP jobs\r\n")
	_ = worker.conn.Close()
	eventually(t, "the close is noticed", func() bool { return s.sessions()[0].presence.Left() })
}

// A reply that cannot be sent does not stop the commands that arrived with it.
func TestForwardedWriteBehindUndeliveredReply(t *testing.T) {
	_, _, path, activePath := pairOverSockets(t)
	writer, p := dial(t, path), dial(t, activePath)
	_ = writer.conn.(*net.UnixConn).CloseRead()
	writer.send("HELLO 3\r\nINCR n\r\n")
	eventually(t, "the write is executed", func() bool { return p.do("GET n") == `"1"` })
}

func TestForwardedWrappedScriptIsTracked(t *testing.T) {
	standby, active, path, activePath := pairOverSockets(t)
	active.opts.Backend.(*fakeBackend).onApplied(func(f []*wal.Frame) { active.Applied(f); standby.Applied(f) })
	reader := dial(t, path)
	reader.pipeline("HELLO 3", "CLIENT TRACKING ON", "REPLD.RECEIPT EVAL return(redis.call('get',KEYS[1])) 1 k")
	dial(t, activePath).do("INCR k")
	expect(t, []string{reader.reply()}, `["invalidate" ["k"]]`)
}

// A script whose request was lost is not sent again for a client that has left.
func TestLostRequestOfClientThatLeft(t *testing.T) {
	p := newForwardingPair(t, Options{})
	p.direct.do("RPUSH jobs a")
	p.failFirstRequest(func(net.Conn, []byte) { _ = p.client.conn.(*net.UnixConn).CloseWrite() })
	if got := p.client.do(viaScript("LPOP jobs")); !strings.HasPrefix(got, "-READONLY") {
		t.Errorf("the script got %s", got)
	}
	expect(t, []string{p.direct.do("LLEN jobs")}, ":1")
}

// A client that waits in XREAD gets its invalidations meanwhile, and the wait is not slow work.
func TestBlockedReaderGetsPushes(t *testing.T) {
	standby, active, standbyPath, activePath := pairOverSockets(t)
	state := active.opts.Backend.(*fakeBackend)
	state.onApplied(func(f []*wal.Frame) { active.Applied(f); standby.Applied(f) })
	for _, path := range []string{activePath, standbyPath} {
		reader, writer := dial(t, path), dial(t, activePath)
		reader.pipeline("HELLO 3", "CLIENT TRACKING ON", "GET k")
		reader.send("XREAD BLOCK 0 STREAMS s $\r\n")
		state.awaitBlocked(1)
		writer.do("INCR k")
		expect(t, []string{reader.reply()}, `["invalidate" ["k"]]`)
		_ = reader.conn.Close()
		state.awaitBlocked(0)
	}
	p := dial(t, standbyPath)
	p.pipeline("CONFIG SET slowlog-log-slower-than 200000", "SLOWLOG RESET")
	if p.do("BLPOP q 0.2"); strings.Contains(p.do("SLOWLOG GET"), "BLPOP") {
		t.Error("the wait is in the slow log")
	}
}
