//go:build integration

package server

import (
	"crypto/tls"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"repld/internal/redis/backend"
	"repld/wal"
)

// holdResults keeps the results of all later submissions until release is called.
func (f *fakeBackend) holdResults(t *testing.T) (release func()) {
	gate := make(chan struct{})
	f.done <- func() { <-gate }
	release = sync.OnceFunc(func() { close(gate) })
	t.Cleanup(release)
	return release
}

// sendEvaluated sends a batch, and waits until its result is the count'th that is kept.
func sendEvaluated(p *peer, f *fakeBackend, count int, lines ...string) {
	p.t.Helper()
	var batch strings.Builder
	for _, l := range lines {
		batch.WriteString(encode(strings.Fields(l)...))
	}
	eventually(p.t, "the earlier results are kept", func() bool { return len(f.done) == count-1 })
	p.send(batch.String())
	eventually(p.t, "the batch is evaluated", func() bool { return len(f.done) == count })
}

// onEventLoop runs test for each kind of connection that an event loop serves.
func onEventLoop(t *testing.T, test func(*testing.T, *Server, *fakeBackend, *peer)) {
	for _, kind := range []string{"unix", "tcp", "tls"} {
		t.Run(kind, func(t *testing.T) {
			f := newFake(t)
			s, kinds := dialers(t, Options{Backend: f})
			test(t, s, f, kinds[kind]())
		})
	}
}

func TestNextBatchIsEvaluatedDuringCommit(t *testing.T) {
	onEventLoop(t, func(t *testing.T, _ *Server, f *fakeBackend, p *peer) {
		release := f.holdResults(t)
		sendEvaluated(p, f, 1, "INCR n", "PING")
		sendEvaluated(p, f, 2, "INCR n", "GET n", "MULTI")
		sendEvaluated(p, f, 3, "INCR n", "EXEC")
		p.send(encode("GET", "n") + encode("BLPOP", "none", "0.001") + encode("INCR", "n"))
		release()
		expect(t, p.replies(10), ":1", "+PONG", ":2", `"2"`, "+OK", "+QUEUED", "[:3]", `"3"`, "nil", ":4")
	})
}

// sendRead sends a command, and waits until the server has read it.
func sendRead(p *peer, s *Server, line string) {
	p.t.Helper()
	before := s.stats.NetInput.Load()
	p.send(encode(strings.Fields(line)...))
	eventually(p.t, "the command is read", func() bool { return s.stats.NetInput.Load() > before })
}

func TestReadDoesNotHoldBackLaterWrites(t *testing.T) {
	onEventLoop(t, func(t *testing.T, s *Server, f *fakeBackend, p *peer) {
		release := f.holdResults(t)
		sendEvaluated(p, f, 1, "INCR n")
		sendRead(p, s, "GET n")
		sendRead(p, s, "EXISTS m")
		sendEvaluated(p, f, 2, "INCR n", "SET m 1")
		sendRead(p, s, "MGET n m")
		sendEvaluated(p, f, 3, "DEL n")
		sendRead(p, s, "GET n")
		release()
		expect(t, p.replies(8), ":1", `"1"`, ":0", ":2", "+OK", `["2" "1"]`, ":1", "nil")
	})
}

// Without a write behind them, reads do not depend on any later commit.
func TestReadsBehindHeldBatchStayOutOfTheSequencer(t *testing.T) {
	onEventLoop(t, func(t *testing.T, s *Server, f *fakeBackend, p *peer) {
		release := f.holdResults(t)
		sendEvaluated(p, f, 1, "SET a 1")
		f.set(func(f *fakeBackend) { f.knobs.result = backend.ErrUnknown })
		sendRead(p, s, "GET a")
		sendRead(p, s, "GET b")
		sendRead(p, s, "EXISTS a "+strings.Repeat("b", maxPostponedBytes))
		p.send(encode("GET", "a"))
		release()
		expect(t, p.replies(5), "+OK", `"1"`, "nil", ":1", `"1"`)
	})
}

// R29: a large request is not read behind them, where no budget would count it.
func TestPostponedReadsTakeOnlySmallRequests(t *testing.T) {
	srv, _ := startServer(t, Options{Backend: newFake(t)})
	for size, want := range map[int]bool{smallRequest / 2: true, smallRequest: false} {
		s := newSession(srv, 100, "here", "there", false)
		t.Cleanup(s.Close)
		set := encode("SET", "k", strings.Repeat("v", 2*smallRequest))
		s.Input().Feed([]byte(encode("GET", "k") + set[:size]))
		if s.nextAction() != actRead || s.held.postponeReads() != want {
			t.Errorf("with %d bytes behind it, want postponed = %v", size, want)
		}
	}
}

// R13: each batch has its own outcome, and none is answered before its result.
func TestHeldBatchWithUnknownOutcome(t *testing.T) {
	onEventLoop(t, func(t *testing.T, s *Server, f *fakeBackend, p *peer) {
		release := f.holdResults(t)
		sendEvaluated(p, f, 1, "SET a 1")
		f.set(func(f *fakeBackend) { f.knobs.result = backend.ErrUnknown })
		sendEvaluated(p, f, 2, "ECHO x", "SET a 2", "GET a", "ECHO y")
		f.set(func(f *fakeBackend) { f.knobs.result = nil })
		sendEvaluated(p, f, 3, "SET b 1")
		release()
		expect(t, p.replies(6), "+OK", `"x"`, "-"+unknownWrite, "-"+unknownRead, `"y"`, "+OK")
		if n := s.stats.Unknown.Load(); n != 1 {
			t.Errorf("%d unknown outcomes are counted", n)
		}
	})
}

// R14: a committed batch is acknowledged only by a node that is still the active.
func TestHeldBatchOfFormerActive(t *testing.T) {
	onEventLoop(t, func(t *testing.T, _ *Server, f *fakeBackend, p *peer) {
		release := f.holdResults(t)
		sendEvaluated(p, f, 1, "SET a 1")
		sendEvaluated(p, f, 2, "SET a 2")
		f.stale.Store(true)
		release()
		expect(t, p.replies(2), "-"+unknownWrite, "-"+unknownWrite)
	})
}

// R17: a refusal follows the replies of earlier batches, and holds for everything after it.
func TestRefusalBehindHeldBatch(t *testing.T) {
	onEventLoop(t, func(t *testing.T, _ *Server, f *fakeBackend, p *peer) {
		release := f.holdResults(t)
		sendEvaluated(p, f, 1, "INCR n")
		f.set(func(f *fakeBackend) { f.knobs.refuse = backend.LoadingError() })
		p.send(encode("INCR", "n"))
		eventually(t, "the batch is refused", func() bool { return f.refused.Load() == 1 })
		f.set(func(f *fakeBackend) { f.knobs.refuse = nil })
		p.send(encode("INCR", "n"))
		_ = p.conn.SetReadDeadline(time.Now().Add(20 * time.Millisecond))
		if early, _ := p.r.Peek(1); len(early) > 0 {
			t.Error("a reply came before the commit")
		}
		p.resetDeadline()
		release()
		got := p.replies(3)
		if got[0] != ":1" || !strings.HasPrefix(got[1], "-LOADING ") || !strings.HasPrefix(got[2], "-LOADING ") {
			t.Errorf("got %q", got)
		}
		f.mu.Lock()
		defer f.mu.Unlock()
		if f.mu.end.LSN != wal.LSN(1) {
			t.Errorf("the log ends at %d", f.mu.end.LSN)
		}
	})
}

func TestHeldBatchesAreLimited(t *testing.T) {
	f := newFake(t)
	_, path := startServer(t, Options{Backend: f})
	p, release := dial(t, path), f.holdResults(t)
	const evaluated = maxHeldBatches + 1
	for i := range evaluated {
		sendEvaluated(p, f, i+1, "INCR n")
	}
	p.send(encode("INCR", "n"))
	// The fake applies a batch when it is evaluated.
	if got := dial(t, path).do("GET n"); got != fmt.Sprintf(`"%d"`, evaluated) {
		t.Errorf("n is %s", got)
	}
	release()
	for i, got := range p.replies(evaluated + 1) {
		expect(t, []string{got}, fmt.Sprint(":", i+1))
	}
}

func TestCloseAnswersHeldBatches(t *testing.T) {
	onEventLoop(t, func(t *testing.T, s *Server, f *fakeBackend, p *peer) {
		f.holdResults(t)
		sendEvaluated(p, f, 1, "SET a 1")
		sendEvaluated(p, f, 2, "PING", "SET a 2")
		if err := s.Close(); err != nil {
			t.Fatal(err)
		}
		expect(t, p.replies(3), "-"+unknownWrite, "+PONG", "-"+unknownWrite)
		p.expectClosed()
	})
}

func TestHeldBatchesAreAnsweredAfterHalfClose(t *testing.T) {
	onEventLoop(t, func(t *testing.T, _ *Server, f *fakeBackend, p *peer) {
		release := f.holdResults(t)
		sendEvaluated(p, f, 1, "INCR n")
		sendEvaluated(p, f, 2, "INCR n")
		if err := p.conn.(interface{ CloseWrite() error }).CloseWrite(); err != nil {
			t.Fatal(err)
		}
		release()
		expect(t, p.replies(2), ":1", ":2")
		p.expectClosed()
	})
}

// R25: the event loop notices a close_notify that no close of the socket follows.
func TestCloseNotifyEndsWait(t *testing.T) {
	s, kinds := dialers(t, Options{Backend: newFake(t)})
	p, other := kinds["tls"](), kinds["unix"]()
	p.send(encode("BLPOP", "jobs", "0"))
	blocked := func(n int) func() bool {
		return func() bool { return strings.Contains(other.do("INFO clients"), fmt.Sprint("blocked_clients:", n)) }
	}
	eventually(t, "the client is blocked", blocked(1))
	p.send(encode("PING"))
	if err := p.conn.(*tls.Conn).CloseWrite(); err != nil {
		t.Fatal(err)
	}
	eventually(t, "the wait ends", blocked(0))
	expect(t, other.pipeline("RPUSH jobs a", "LLEN jobs"), ":1", ":1")
	p.expectClosed()
	if n := s.stats.Panics.Load(); n != 0 {
		t.Errorf("%d panics", n)
	}
}

// R25: a client's close loses neither the message of a batch in flight nor the commands behind it.
func TestClientClosesBehindHeldBatch(t *testing.T) {
	f := newFake(t)
	_, path := startServer(t, Options{Backend: f})
	p, other, subscriber := dial(t, path), dial(t, path), dial(t, path)
	subscriber.do("SUBSCRIBE news")
	release := f.holdResults(t)
	sendEvaluated(p, f, 1, "INCR n")
	sendEvaluated(p, f, 2, "MULTI", "INCR n", "PUBLISH news hello", "EXEC", "INFO server", "INCR n")
	_ = p.conn.Close()
	release()
	expect(t, subscriber.replies(1), `["message" "news" "hello"]`)
	eventually(t, "the last command is executed", func() bool { return other.do("GET n") == `"3"` })
}

func TestKilledClientStartsNoBatch(t *testing.T) {
	f := newFake(t)
	s, path := startServer(t, Options{Backend: f})
	p, other := dial(t, path), dial(t, path)
	id, release := strings.TrimPrefix(p.do("CLIENT ID"), ":"), f.holdResults(t)
	sendEvaluated(p, f, 1, "SET k first")
	other.do("CLIENT PAUSE 60000 WRITE")
	late, before := encode("SET", "k", "late"), s.stats.NetInput.Load()
	p.send(late)
	eventually(t, "the input is read", func() bool { return s.stats.NetInput.Load() == before+uint64(len(late)) })
	expect(t, []string{other.do("CLIENT KILL ID " + id), other.do("CLIENT UNPAUSE")}, ":1", "+OK")
	release()
	expect(t, p.replies(1), "+OK")
	p.expectClosed()
	expect(t, []string{other.do("GET k")}, `"first"`)
}

// A connection whose client has left may drop its output twice. The second time must not erase the
// replies of the batch in flight, which settling still reads.
func TestClearOutputKeepsBatchInFlight(t *testing.T) {
	srv, err := New(Options{Backend: newFake(t)})
	if err != nil {
		t.Fatal(err)
	}
	s := newSession(srv, 1, "here", "there", false)
	s.out.OK()
	s.held.ahead, s.held.settled = true, []byte(":1\r\n")
	s.ClearOutput()
	s.ClearOutput()
	if got := string(s.out.Bytes()); got != "+OK\r\n" || len(s.held.settled) > 0 {
		t.Errorf("the batch in flight has %q, and %q is settled", got, s.held.settled)
	}
}
