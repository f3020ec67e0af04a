//go:build integration

package server

import (
	"strings"
	"testing"

	"repld/wal"
)

// noLoopClient starts a standby of active, and connects a client that tracks with NOLOOP.
func noLoopClient(t *testing.T, active *fakeBackend) (*Server, *peer) {
	t.Helper()
	own := newFake(t)
	makeStandby(own)
	f := &fakeForwarder{changed: make(chan struct{}), open: activeNodeOf(t, Options{Backend: active})}
	s, path := startServer(t, Options{Backend: own, Forward: f})
	client := dial(t, path)
	client.do("HELLO 3")
	expect(t, client.pipeline("CLIENT TRACKING ON NOLOOP"), "+OK")
	return s, client
}

// A key that a client reads after its own write stays tracked when the standby applies that write.
func TestNoLoopTracksReadAfterForwardedWrite(t *testing.T) {
	active, frames := newFake(t), make(chan []*wal.Frame, 2)
	active.onApplied(func(f []*wal.Frame) { frames <- f })
	_, path := startServer(t, Options{Backend: active})
	s, client := noLoopClient(t, active)

	expect(t, []string{client.do("SET k mine"), client.do("GET k")}, "+OK", `"mine"`)
	s.Applied(<-frames)
	expect(t, dial(t, path).pipeline("SET k theirs"), "+OK")
	s.Applied(<-frames)
	expect(t, []string{strings.Join(client.pushedMessages(), " ")}, `["invalidate" ["k"]]`)
}

// The next active may give the LSN of a write that was answered -UNKNOWN to another client's write.
func TestNoLoopAfterUnknownForwardedWrite(t *testing.T) {
	deposed := newFake(t)
	s, client := noLoopClient(t, deposed)
	expect(t, client.pipeline("GET k"), "nil")
	deposed.stale.Store(true)
	expect(t, client.pipeline("SET other 1"), "-"+unknownWrite)

	successor := newFake(t)
	successor.onApplied(s.Applied)
	_, path := startServer(t, Options{Backend: successor})
	expect(t, dial(t, path).pipeline("SET k theirs"), "+OK")
	expect(t, []string{strings.Join(client.pushedMessages(), " ")}, `["invalidate" ["k"]]`)
}

// On a direct connection too, a key that is read after a write of the same batch stays tracked.
func TestNoLoopTracksReadInSameBatch(t *testing.T) {
	b := newFake(t)
	s, path := startServer(t, Options{Backend: b})
	b.onApplied(s.Applied)
	client, other := dial(t, path), dial(t, path)
	client.pipeline("HELLO 3", "CLIENT TRACKING ON NOLOOP")
	for _, lines := range [][]string{
		{"SET k mine", "GET k"},
		{"MULTI", "SET k mine", "GET k", "EXEC"},
		{"EVAL redis.call('set','k','mine');return(redis.call('get','k')) 0"},
	} {
		client.pipeline(lines...)
		other.do("SET k theirs")
		expect(t, []string{strings.Join(client.pushedMessages(), " ")}, `["invalidate" ["k"]]`)
	}
}

// A client is told when its own write, which was answered -UNKNOWN, is applied after all.
func TestNoLoopAfterUnknownDirectWrite(t *testing.T) {
	b, frames := newFake(t), make(chan []*wal.Frame, 1)
	b.onApplied(func(f []*wal.Frame) { frames <- f })
	s, path := startServer(t, Options{Backend: b})
	client := dial(t, path)
	client.pipeline("HELLO 3", "CLIENT TRACKING ON NOLOOP", "GET k")
	b.stale.Store(true)
	expect(t, client.pipeline("SET k mine"), "-"+unknownWrite)
	s.Applied(<-frames)
	expect(t, []string{strings.Join(client.pushedMessages(), " ")}, `["invalidate" ["k"]]`)
}
