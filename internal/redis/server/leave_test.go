//go:build integration

package server

import (
	"net"
	"strings"
	"testing"
	"time"

	"repld/internal/redis/conn"
	"repld/internal/redis/ending"
	"repld/internal/redis/tracking"
)

// awaitGone waits until the server has closed the connection with the given name.
func (p *peer) awaitGone(name string) {
	p.t.Helper()
	eventually(p.t, "the session ends", func() bool { return !strings.Contains(p.do("CLIENT LIST"), "name="+name) })
}

// R25: a blocking command takes nothing once its client has left, even if no goroutine has removed
// its waiter yet. The next waiter is served instead, and other writes still run.
func TestNothingIsTakenAfterLeaving(t *testing.T) {
	f := newFake(t)
	s, path := startServer(t, Options{Backend: f})
	run := func(session *Session, line string) conn.State {
		session.Input().Feed([]byte(line + "\r\n"))
		return session.Step(t.Context())
	}
	p, live := dial(t, path), dial(t, path)

	blocked := newSession(s, 100, "here", "there", false)
	run(blocked, "BLPOP jobs 0")
	live.send(encode("BLPOP", "jobs", "0"))
	f.awaitBlocked(2)
	blocked.blocker.markUnblocked() // hides the wait from endWait
	blocked.end.Record(ending.InputClosed)
	expect(t, []string{p.do("RPUSH jobs a b"), live.reply(), p.do("LLEN jobs")}, ":2", `["jobs" "a"]`, ":1")

	for line, length := range map[string]string{"BLPOP q 0": ":1", "REPLD.ONCE id 100 BLPOP q 0": ":1", "RPUSH q b": ":2"} {
		p.pipeline("DEL q", "RPUSH q a")
		session := newSession(s, 101, "here", "there", false)
		session.end.Record(ending.InputClosed)
		if run(session, line) == conn.Waiting {
			<-session.ResultReady()
			session.SettleBatch()
		}
		expect(t, []string{p.do("LLEN q")}, length)
	}
}

// R25: the commands that wait for something other than a key end too, and what follows them is
// dropped.
func TestEveryWaitEndsWithItsClient(t *testing.T) {
	for name, c := range map[string]struct{ before, wait, after string }{
		"pause": {"CLIENT PAUSE 600000 WRITE", "LPOP jobs", "CLIENT UNPAUSE"},
		"wait":  {"PING", "WAIT 1 0", "PING"},
	} {
		t.Run(name, func(t *testing.T) {
			_, path := startServer(t, Options{Backend: newFake(t)})
			p, worker := dial(t, path), dial(t, path)
			p.do("RPUSH jobs a")
			worker.do("CLIENT SETNAME worker")
			p.do(c.before)
			worker.send(c.wait + "\r\nLPOP jobs\r\n")
			p.awaitBlockedClients(1)
			_ = worker.conn.Close()
			p.awaitGone("worker")
			p.do(c.after)
			expect(t, []string{p.do("LLEN jobs")}, ":1")
		})
	}
}

func (p *peer) awaitBlockedClients(n int) {
	p.t.Helper()
	eventually(p.t, "the clients are blocked", func() bool { return strings.Count(p.do("CLIENT LIST"), " flags=b") == n })
}

// R25: a command that waits for an active is not executed later for a client that has left.
func TestHeldCommandEndsWithItsClient(t *testing.T) {
	for _, line := range []string{"LPOP jobs", "BLPOP jobs 0"} {
		f, _, path := standby(t, time.Hour)
		p, worker := dial(t, path), dial(t, path)
		worker.do("CLIENT SETNAME worker")
		worker.send(line + "\r\n")
		_ = worker.conn.Close()
		p.awaitGone("worker")
		_, open := activeNode(t)
		f.set(false, open)
		expect(t, []string{p.do("RPUSH jobs a"), p.do("LLEN jobs")}, ":1", ":1")
	}
}

// A write that arrives together with the close is forwarded, as Redis executes it.
func TestLastWriteIsForwarded(t *testing.T) {
	f, _, path := standby(t, time.Hour)
	_, open := activeNode(t)
	f.set(false, open)
	p := dial(t, path)
	p.send("INCR n\r\n")
	_ = p.conn.(*net.UnixConn).CloseWrite()
	expect(t, []string{p.reply()}, ":1")
}

// CLIENT UNBLOCK can run under the sequencer lock: beside a write, or in a transaction with one.
func TestUnblockBesideWrite(t *testing.T) {
	f := newFake(t)
	_, path := startServer(t, Options{Backend: f})
	worker, p := dial(t, path), dial(t, path)
	unblock := "CLIENT UNBLOCK " + worker.do("CLIENT ID")[1:]
	worker.send("BLPOP q 0\r\n")
	f.awaitBlocked(1)
	expect(t, p.pipeline(unblock, "RPUSH q a", unblock, "LPOP q"), ":1", ":1", ":0", `"a"`)
	expect(t, []string{worker.reply()}, "nil")
	worker.send("BLPOP q 0\r\n")
	f.awaitBlocked(1)
	expect(t, p.pipeline("RPUSH q b", unblock), ":1", ":0")
	expect(t, []string{worker.reply()}, `["q" "b"]`)
}

// The idle time counts from the reply, not from the command.
func TestIdleTimeCountsFromTheReply(t *testing.T) {
	f := newFake(t)
	s, path := startServer(t, Options{Backend: f})
	worker, p := dial(t, path), dial(t, path)
	worker.send("BLPOP q 0\r\n")
	f.awaitBlocked(1)
	before := time.Now()
	session := s.sessions()[0]
	p.do("CLIENT UNBLOCK 1")
	worker.reply()
	if active := time.Unix(0, session.info.LastActive.Load()); active.Before(before) {
		t.Errorf("idle since %s before its wait ended", before.Sub(active))
	}
}

// A client has the reply to QUIT before its session is unregistered. An invalidation that is
// redirected to it meanwhile must not vanish.
func TestRedirectBreaksAtQuit(t *testing.T) {
	s, _ := startServer(t, Options{Backend: newFake(t)})
	target, reader := newSession(s, 100, "here", "there", false), newSession(s, 101, "here", "there", false)
	s.register(target, func() {})
	defer s.unregister(target)
	target.Input().Feed([]byte("QUIT\r\n"))
	if target.Step(t.Context()) == conn.Blocking {
		target.RunBlocking(t.Context())
	}
	reader.tracker.redirectID.Store(100)
	if reader.tracker.Invalidate(tracking.NewInvalidation()); !reader.tracker.redirectBroken.Load() {
		t.Error("the redirect is not reported as broken")
	}
}
