//go:build integration

package conn

import (
	"bufio"
	"context"
	"io"
	"log/slog"
	"net"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"repld/internal/base/connlimit"
	"repld/internal/base/membudget"
	"repld/internal/redis/ending"
	"repld/internal/redis/info"
	"repld/internal/redis/resp"
	"repld/test/support/testenv"
)

// echoSession replies to each command with its name. The command MISS needs the disk twice.
type echoSession struct {
	arrived atomic.Pointer[time.Time]
	Session // the tests reach none of the other methods

	client   info.Client
	in       *resp.Reader
	out      []byte
	executed []string

	confirmed chan struct{} // if not nil, the first command waits for it

	missing                    bool // MISS is the next command
	requeued                   bool
	cold, writesBlocked        bool
	pushRequested, acceptsPush bool
}

func (s *echoSession) Step(context.Context) State {
	s.acceptsPush = s.pushRequested
	if s.missing {
		return Blocking
	}
	if s.confirmed != nil && !s.cold {
		return Waiting
	}
	args, _ := s.in.Next()
	if args == nil {
		return NeedInput
	}
	if s.missing = string(args[0]) == "MISS"; s.missing {
		return Blocking
	}
	s.reply(string(args[0]))
	return Flush
}

func (s *echoSession) reply(name string) {
	s.executed, s.out = append(s.executed, name), append(s.out, name+"\n"...)
}

func (s *echoSession) ResultReady() <-chan struct{} { return s.confirmed }
func (s *echoSession) HoldBatch() bool              { return false }

// TrySettleBatch takes the confirmation, after which the session is cold.
func (s *echoSession) TrySettleBatch() bool {
	s.cold = true
	return true
}

func (s *echoSession) RunBlocking(context.Context) {
	s.missing = false
	s.reply("MISS")
}

func (s *echoSession) RetryWithoutFetch(enqueue func() bool) bool {
	if s.requeued {
		return false
	}
	s.requeued = enqueue()
	return s.requeued
}

func (s *echoSession) SetOnLoop(bool)            {}
func (s *echoSession) Close()                    {}
func (s *echoSession) Input() *resp.Reader       { return s.in }
func (s *echoSession) Output() []byte            { return s.out }
func (s *echoSession) ClearOutput()              { s.out = nil }
func (s *echoSession) InputArrived(at time.Time) { s.arrived.Store(&at) }
func (s *echoSession) OutputSent(time.Time)      {}
func (s *echoSession) OutputQueued() time.Time   { return time.Time{} }
func (s *echoSession) AcceptsPush() bool         { return s.acceptsPush }
func (s *echoSession) AwaitsPush() bool          { return s.acceptsPush }
func (s *echoSession) HasPushRequest() bool      { return s.pushRequested && !s.acceptsPush }
func (s *echoSession) HasSpareBuffers() bool     { return s.in.HasGrown() }
func (s *echoSession) ReleaseBuffers()           { s.in.Shrink() }
func (s *echoSession) StopPushes()               {}
func (s *echoSession) IsCold() bool              { return s.cold }
func (s *echoSession) WritesBlocked() bool       { return s.writesBlocked }
func (s *echoSession) UnblockWrites()            { s.writesBlocked = false }

func newEchoSession() *echoSession {
	s := &echoSession{in: resp.NewReader(resp.Limits{})}
	s.in.SetAuthenticated(true)
	s.client.Init(1, "client", "server")
	s.client.Unix = true
	return s
}

// fixture is one connection on an event loop, and its client.
type fixture struct {
	*Conn
	t        *testing.T
	session  *echoSession
	peer     net.Conn
	replies  *bufio.Reader
	shutdown context.CancelFunc // ends the context of the Scheduler
}

func newFixture(t *testing.T) *fixture {
	t.Helper()
	ctx, cancel := context.WithCancel(context.Background())
	logger := slog.New(slog.DiscardHandler)
	sched := NewScheduler(ctx, Options{
		PartialTimeout: time.Minute, MinBytesPerSecond: 1, WriteTimeout: time.Minute, MaxOutputBytes: 1 << 20,
		Loops: func() int { return 1 },
		Stats: &info.Counters{}, Logger: logger, LogLimiter: connlimit.NewLogLimiter(logger, nil),
		OnPanic: func(_ int64, v any) { t.Errorf("panic: %v", v) },
	})
	peer, near := socketPair(t, "unix", filepath.Join(t.TempDir(), "s"))
	f := &fixture{t: t, session: newEchoSession(), peer: peer, replies: bufio.NewReader(peer), shutdown: cancel}
	f.Conn = sched.NewConn(near, f.session, &f.session.client, newEnding(t, func() {}))
	var closed sync.WaitGroup
	closed.Add(1)
	f.Start(closed.Done)
	t.Cleanup(func() {
		f.end.Record(ending.Drained)
		closed.Wait()
		cancel()
		sched.Stop()
	})
	return f
}

// newEnding returns the state of an open connection.
func newEnding(t *testing.T, endWait func()) *ending.State {
	end := new(ending.State)
	end.Init(t.Context(), endWait)
	return end
}

func socketPair(t *testing.T, network, addr string) (client, server net.Conn) {
	t.Helper()
	l, err := net.Listen(network, addr)
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	if client, err = net.Dial(network, l.Addr().String()); err != nil {
		t.Fatal(err)
	}
	if server, err = l.Accept(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _, _ = client.Close(), server.Close() })
	_ = client.SetDeadline(time.Now().Add(time.Minute))
	return client, server
}

func (f *fixture) send(text string) {
	f.t.Helper()
	if _, err := io.WriteString(f.peer, text); err != nil {
		f.t.Fatal(err)
	}
}

func (f *fixture) expect(replies ...string) {
	f.t.Helper()
	for _, want := range replies {
		if got, err := f.replies.ReadString('\n'); err != nil || strings.TrimSpace(got) != want {
			f.t.Fatalf("got %q and error %v, want %s", got, err, want)
		}
	}
}

// locked calls do while no event loop advances the connection.
func (f *fixture) locked(do func()) {
	f.mu.Lock()
	defer f.mu.Unlock()
	do()
}

// await waits until ok, which it calls as locked does.
func (f *fixture) await(what string, ok func() bool) {
	f.t.Helper()
	eventually(f.t, what, func() (done bool) {
		f.locked(func() { done = ok() })
		return done
	})
}

func (f *fixture) awaitPhase(what string, p connPhase) {
	f.t.Helper()
	f.await(what, func() bool { return f.phase == p })
}

func eventually(t *testing.T, what string, ok func() bool) {
	t.Helper()
	deadline, tick := time.Now().Add(20*time.Second), time.Tick(time.Millisecond)
	for ; !ok(); <-tick {
		if time.Now().After(deadline) {
			testenv.TimedOut(t, "%s", what)
		}
	}
}

func (s *echoSession) OutputCharge() *membudget.Charge { return new(membudget.Charge) }
