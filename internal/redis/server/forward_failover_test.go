//go:build integration

package server

import (
	"context"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"repld/internal/redis/backend"
	"repld/wal"
)

// standbyBackend is a node that has the same state as the active and can be promoted.
type standbyBackend struct {
	*fakeBackend
	active atomic.Bool
}

func (c *standbyBackend) Submit(ctx context.Context, fn func(backend.Sequence) error, done func(wal.LSN, error)) {
	if !c.active.Load() {
		done(0, backend.ReadOnlyError(8, "b"))
		return
	}
	c.fakeBackend.Submit(ctx, fn, done)
}

func (c *standbyBackend) View(now time.Time) (backend.View, error) {
	if !c.active.Load() {
		return nil, backend.MasterDownError()
	}
	return c.fakeBackend.View(now)
}

// dieBeforeReply returns a link to an active that executes a request and dies before it answers.
func dieBeforeReply(conn net.Conn, died func()) net.Conn {
	return faultyLink{conn, func(active net.Conn, request []byte) {
		deliver(active, request)
		_ = active.Close()
		died()
	}}
}

// Blocking pops, scripts and transactions, on which job queues rely, run once even if the active
// dies after executing them. This holds whether the forwarding node or another one takes over.
//
// Faults: P1 (the active dies between a forwarded write and its answer)
func TestExecutedOnceAcrossFailover(t *testing.T) {
	for _, here := range []bool{false, true} {
		for _, x := range []struct{ send, want, look, left string }{
			{"BRPOP jobs 0", `["jobs" "1"]`, "LLEN jobs", ":2"},
			{"EVAL return(redis.call('incr','n')) 0", ":1", "GET n", `"1"`},
			{"MULTI;INCR n;INCR n;EXEC", "[:1 :2]", "GET n", `"2"`},
			{"MULTI;SELECT 3;INCR n;EXEC;GET n", `"1"`, "EXISTS n", ":0"},
			{"PUBLISH c m", ":0", "LLEN jobs", ":3"}, // not sent twice either, and no error
		} {
			state := newFake(t)
			open := activeNodeOf(t, Options{Backend: state})
			own := &standbyBackend{fakeBackend: state}
			f := &fakeForwarder{changed: make(chan struct{})}
			f.set(false, func() (net.Conn, error) {
				conn, err := open()
				return dieBeforeReply(conn, func() {
					own.active.Store(here)
					f.set(here, open)
				}), err
			})
			_, path := startServer(t, Options{Backend: own, Forward: f, ForwardWait: 30 * time.Second})
			_, direct := startServer(t, Options{Backend: state})
			there, p, got := dial(t, direct), dial(t, path), ""
			there.do("LPUSH jobs 1 2 3")
			for _, line := range strings.Split(x.send, ";") {
				got = p.do(line)
			}
			if got != x.want {
				t.Errorf("%s, next active here %t: %s, want %s", x.send, here, got, x.want)
			}
			if got := there.do(x.look); got != x.left {
				t.Errorf("%s, next active here %t: %s is %s, want %s", x.send, here, x.look, got, x.left)
			}
		}
	}
}
