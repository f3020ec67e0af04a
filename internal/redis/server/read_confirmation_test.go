//go:build integration

package server

import (
	"runtime"
	"testing"
	"time"

	"repld/internal/redis/backend"
)

func nextRequest(t *testing.T, requests chan func(bool)) func(confirmed bool) {
	t.Helper()
	select {
	case done := <-requests:
		return done
	case <-time.After(time.Minute):
		t.Fatal("no confirmation was requested")
		return nil
	}
}

// R14: a pipeline needs one confirmation, and input that arrives meanwhile needs its own. Commands
// that reveal no state need none.
func TestReadsWaitForConfirmation(t *testing.T) {
	onEventLoop(t, func(t *testing.T, _ *Server, f *fakeBackend, p *peer) {
		p.do("SET k v")
		requests := f.requireConfirmations()
		p.send(encode("GET", "k") + encode("PING") + encode("EXISTS", "k"))
		first := nextRequest(t, requests)
		p.send(encode("GET", "k") + encode("PING"))
		first(true)
		nextRequest(t, requests)(false)
		expectStarts(t, p.replies(5), `"v"`, "+PONG", ":1", "-MASTERDOWN", "+PONG")

		expect(t, []string{p.do("MULTI"), p.do("GET k")}, "+OK", "+QUEUED")
		p.send(encode("EXEC"))
		nextRequest(t, requests)(true)
		if expect(t, p.replies(1), `["v"]`); len(requests) > 0 {
			t.Errorf("%d more confirmations were requested", len(requests))
		}
	})
}

// R14: the reads of a refused batch need a confirmation too.
func TestReadsOfRefusedBatchWaitForConfirmation(t *testing.T) {
	onEventLoop(t, func(t *testing.T, _ *Server, f *fakeBackend, p *peer) {
		requests := f.requireConfirmations()
		f.knobs.Lock()
		f.knobs.refuse = backend.NoReplicasError()
		f.knobs.Unlock()
		p.send(encode("GET", "k") + encode("SET", "k", "v"))
		nextRequest(t, requests)(false)
		expectStarts(t, p.replies(2), "-MASTERDOWN", "-NOREPLICAS")
	})
}

// R22, R29: a waiting read has no goroutine, and the event loop serves others meanwhile.
func TestWaitingReadsHaveNoGoroutines(t *testing.T) {
	const readers = 100
	f := newFake(t)
	_, kinds := dialers(t, Options{Backend: f})
	requests := f.requireConfirmations()
	other := kinds["unix"]()
	other.do("PING")
	before := runtime.NumGoroutine()
	var waiting []*peer
	for range readers {
		p := kinds["unix"]()
		p.send(encode("GET", "k"))
		waiting = append(waiting, p)
	}
	eventually(t, "all reads wait", func() bool { return len(requests) == readers })
	if more := runtime.NumGoroutine() - before; more > readers/4 {
		t.Errorf("%d waiting reads have %d goroutines", readers, more)
	}
	expect(t, []string{other.do("SET k v")}, "+OK")
	for range readers {
		nextRequest(t, requests)(true)
	}
	for _, p := range waiting {
		expect(t, p.replies(1), `"v"`)
	}
}
