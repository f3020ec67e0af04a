//go:build integration && linux && !portable

package conn

import (
	"io"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"repld/internal/redis/ending"
)

// queued returns a connection whose request waits in the cold queue until release is called.
func queued(t *testing.T, request string) (f *fixture, release func()) {
	t.Helper()
	f = newFixture(t)
	s := f.sched
	f.locked(func() { f.session.cold = true })
	s.cold.start.Do(func() {})
	release = sync.OnceFunc(func() { s.loopsDone.Go(s.serveColdQueue) })
	t.Cleanup(release)
	f.setBacklog(1)
	f.send(request)
	f.await("the request is queued", func() bool { return len(s.cold.conns) == 2 })
	return f, release
}

// setBacklog replaces the contents of the cold queue with n connections without requests.
func (f *fixture) setBacklog(n int) {
	for len(f.sched.cold.conns) > 0 {
		<-f.sched.cold.conns
	}
	for range n {
		nc, _ := net.Pipe()
		session := newEchoSession()
		c := f.sched.NewConn(nc, session, &session.client, newEnding(f.t, func() {}))
		c.onClose = func() {}
		f.sched.cold.conns <- c
	}
}

// The poller does not report this input again.
func TestColdQueueKeepsLaterInput(t *testing.T) {
	f, release := queued(t, "a\r\n")
	f.send("b\r\n")
	f.await("the input is reported", func() bool { return f.ready })
	release()
	f.expect("a", "b")
}

// On a shared connection, a request's latency includes its wait for the earlier ones.
func TestInputCountsFromItsArrival(t *testing.T) {
	f, release := queued(t, "a\r\n")
	sent := time.Now()
	f.send("b\r\n")
	f.await("the input is reported", func() bool { return f.ready })
	released := time.Now()
	release()
	f.expect("a", "b")
	if at := *f.session.arrived.Load(); at.Before(sent) || at.After(released) {
		t.Errorf("it has arrived at %v, not between %v and %v", at, sent, released)
	}
}

// The session learns of a close before it executes the queued request.
func TestColdQueueKeepsHangup(t *testing.T) {
	f, release := queued(t, "a\r\n")
	_ = f.peer.Close()
	f.await("the hangup is reported", func() bool { return f.end.Reason().Has(ending.InputClosed) })
	release()
	f.awaitPhase("the connection ends", phaseClosed)
	if len(f.session.executed) != 1 {
		t.Errorf("executed %q, want the queued request", f.session.executed)
	}
}

func TestColdQueueKeepsPushRequest(t *testing.T) {
	f, release := queued(t, "a\r\n")
	f.locked(func() { f.session.pushRequested = true })
	f.onPosted(nil, 1)
	release()
	f.expect("a")
	f.awaitPhase("pushes are accepted", phaseDetached)
}

// The timer of scheduleUnblock fires while the connection is queued.
func TestColdQueueKeepsUnblockCheck(t *testing.T) {
	f, release := queued(t, "a\r\n")
	f.locked(func() { f.session.writesBlocked, f.unblockDue = true, true })
	f.onPosted(nil, 1)
	release()
	f.expect("a")
	f.await("writes are unblocked", func() bool { return f.phase == phaseIdle && !f.session.writesBlocked })
}

// The queued write of a killed client must not replace what was written after the kill.
func TestColdQueueDropsKilledClient(t *testing.T) {
	f, release := queued(t, "a\r\n")
	f.end.Record(ending.Killed)
	release()
	f.awaitPhase("the connection ends", phaseClosed)
	if len(f.session.executed) > 0 {
		t.Errorf("executed %q", f.session.executed)
	}
}

func TestColdQueueDuringClose(t *testing.T) {
	f, release := queued(t, "a\r\n")
	f.end.Record(ending.Killed)
	f.shutdown()
	f.ForceClose()
	release()
	if b, err := f.replies.ReadByte(); err != io.EOF {
		t.Errorf("got byte %q and error %v, want the connection closed", b, err)
	}
}

// A read that needs the disk is queued again, and then gets a goroutine that may wait.
func TestColdQueueRetriesOnce(t *testing.T) {
	f, release := queued(t, "MISS\r\n")
	for _, want := range []int{minRetryBacklog + 1, minRetryBacklog} {
		f.setBacklog(minRetryBacklog)
		if f.afterColdQueue(nil); len(f.sched.cold.conns) != want {
			t.Errorf("%d connections are queued, want %d", len(f.sched.cold.conns), want)
		}
	}
	release()
	f.expect("MISS")
}

// A write is answered although the read after it misses and the server shuts down.
func TestColdRetryKeepsEarlierReplies(t *testing.T) {
	f, release := queued(t, "a\r\nMISS\r\n")
	f.setBacklog(minRetryBacklog)
	f.afterColdQueue(nil)
	f.end.Record(ending.Killed)
	release()
	f.expect("a")
}

func TestLargeRequestLeavesTheLoop(t *testing.T) {
	f := newFixture(t)
	f.send("*2\r\n$1\r\na\r\n$4194304\r\n" + strings.Repeat("v", 3<<20))
	f.awaitPhase("a goroutine receives the request", phaseDetached)
	f.send(strings.Repeat("v", 1<<20) + "\r\n")
	f.expect("a")
	f.awaitPhase("the connection is in its loop", phaseIdle)
}

// R22: a read that has waited for its confirmation runs on the workers too.
func TestColdQueueTakesConfirmedRead(t *testing.T) {
	f := newFixture(t)
	s := f.sched
	f.locked(func() { f.session.confirmed = make(chan struct{}, 1) })
	s.cold.start.Do(func() {})
	release := sync.OnceFunc(func() { s.loopsDone.Go(s.serveColdQueue) })
	t.Cleanup(release)
	f.setBacklog(1)
	f.send("a\r\n")
	f.awaitPhase("the read waits", phaseWaiting)
	f.session.confirmed <- struct{}{}
	f.ResultArrived()
	f.await("the read is queued", func() bool { return len(s.cold.conns) == 2 })
	release()
	f.expect("a")
}
