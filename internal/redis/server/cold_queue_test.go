//go:build integration

package server

import (
	"math"
	"net"
	"strconv"
	"strings"
	"sync"
	"testing"

	"repld/internal/redis/backend"
)

// onlyDriver returns the driver of the only connection of s, once that is idle.
func onlyDriver(t *testing.T, s *Server) *driver {
	t.Helper()
	s.loopsOnce.Do(s.startLoops)
	var all []*driver
	for _, l := range s.loops {
		all = append(all, l.allDrivers()...)
	}
	if len(all) != 1 {
		t.Fatalf("%d connections on event loops, want 1", len(all))
	}
	d := all[0]
	awaitDriver(t, d, "the connection is idle", func() bool { return d.phase == phaseIdle })
	return d
}

// awaitDriver waits until ok, which it calls with d.mu held.
func awaitDriver(t *testing.T, d *driver, what string, ok func() bool) {
	t.Helper()
	eventually(t, what, func() bool {
		d.mu.Lock()
		defer d.mu.Unlock()
		return ok()
	})
}

// queuedPeer is a client whose request waits in the cold queue until release is called.
type queuedPeer struct {
	*peer
	d       *driver
	other   *peer // a client that is not cold
	release func()
}

func startQueued(t *testing.T, line string) queuedPeer {
	t.Helper()
	s, path := startServer(t, Options{Backend: newFake(t)})
	p := dial(t, path)
	p.do("PING")
	d := onlyDriver(t, s)
	d.mu.Lock()
	d.session.coldUntil = math.MaxInt64
	d.mu.Unlock()

	// coldLoop waits for the lock of a connection that nothing else uses.
	conn, _ := net.Pipe()
	first := newDriver(s, newSession(s, s.lastID.Add(1), "", "", false), conn)
	first.onClose = func() {}
	first.mu.Lock()
	release := sync.OnceFunc(first.mu.Unlock)
	t.Cleanup(release)
	d.loop.cold <- first
	eventually(t, "coldLoop is busy", func() bool { return len(d.loop.cold) == 0 })

	p.send(encode(strings.Fields(line)...))
	awaitDriver(t, d, "the request is queued", func() bool { return len(d.loop.cold) == 1 })
	return queuedPeer{p, d, dial(t, path), release}
}

func TestColdQueueIsUsedAfterMiss(t *testing.T) {
	s, path := startServer(t, Options{Backend: startCold(t, "MSET"+numbered(10, "k# PAD")).fakeBackend})
	dial(t, path).do("MGET k2 k4 k6")
	d := onlyDriver(t, s)
	d.mu.Lock()
	defer d.mu.Unlock()
	l := &eventLoop{cold: make(chan *driver, 1)}
	if d.session.coldUntil == 0 {
		t.Fatal("the miss did not make the connection cold")
	}
	if d.session.clock = d.session.coldUntil; l.queueIfCold(d) {
		t.Error("queued after the cold period")
	}
	if d.session.clock--; !l.queueIfCold(d) {
		t.Error("not queued during the cold period")
	}
	if l.queueIfCold(d) {
		t.Error("queued although the queue is full")
	}
}

// The poller does not report this input again.
func TestColdQueueKeepsLaterInput(t *testing.T) {
	q := startQueued(t, "INCR n")
	q.send(encode("INCR", "n"))
	awaitDriver(t, q.d, "the input is reported", func() bool { return q.d.ready })
	expect(t, []string{q.other.do("INCR n")}, ":1")
	q.release()
	expect(t, []string{q.reply(), q.reply(), q.do("INCR n")}, ":2", ":3", ":4")
}

func TestColdQueueKeepsHangup(t *testing.T) {
	q := startQueued(t, "BLPOP jobs 0")
	_ = q.conn.Close()
	eventually(t, "the hangup is reported", q.d.hasHungUp)
	q.release()
	awaitDriver(t, q.d, "the session ends", func() bool { return q.d.phase == phaseClosed })
	expect(t, []string{q.other.do("RPUSH jobs a"), q.other.do("LLEN jobs")}, ":1", ":1")
}

// After a hangup, a queued blocking command takes nothing. Other writes still run.
func TestColdQueueDropsPopAfterHangup(t *testing.T) {
	for line, length := range map[string]string{"BLPOP jobs 0": ":1", "RPUSH jobs b": ":2"} {
		q := startQueued(t, line)
		_ = q.conn.Close()
		eventually(t, "the hangup is reported", q.d.hasHungUp)
		expect(t, []string{q.other.do("RPUSH jobs a")}, ":1")
		q.release()
		awaitDriver(t, q.d, "the session ends", func() bool { return q.d.phase == phaseClosed })
		expect(t, []string{q.other.do("LLEN jobs")}, length)
	}
}

func TestColdQueueKeepsPushRequest(t *testing.T) {
	q := startQueued(t, "PING")
	q.d.session.pushes.pushRequested.Store(true)
	q.d.onPosted(nil)
	q.release()
	expect(t, []string{q.reply()}, "+PONG")
	awaitDriver(t, q.d, "pushes are accepted", func() bool { return q.d.phase == phaseDetached })
}

// The timer of scheduleUnblock fires while the connection is queued.
func TestColdQueueKeepsUnblockCheck(t *testing.T) {
	q := startQueued(t, "PING")
	q.d.mu.Lock()
	q.d.session.writeBlock, q.d.unblockDelay = backend.NoReplicasError(), minUnblockDelay
	q.d.mu.Unlock()
	q.d.onPosted(nil)
	q.release()
	expect(t, []string{q.reply()}, "+PONG")
	awaitDriver(t, q.d, "writes are unblocked", func() bool {
		return q.d.phase == phaseIdle && q.d.session.writeBlock == nil
	})
	expect(t, []string{q.do("SET k v")}, "+OK")
}

// The queued write of a killed client must not replace what was written after the kill.
func TestColdQueueDropsKilledClient(t *testing.T) {
	q := startQueued(t, "SET k old")
	kill := "CLIENT KILL ID " + strconv.FormatInt(q.d.session.info.ID, 10)
	expect(t, []string{q.other.do(kill), q.other.do("SET k new")}, ":1", "+OK")
	q.release()
	awaitDriver(t, q.d, "the session ends", func() bool { return q.d.phase == phaseClosed })
	expect(t, []string{q.other.do("GET k")}, `"new"`)
}

func TestColdQueueDuringClose(t *testing.T) {
	q := startQueued(t, "BLPOP jobs 0")
	closed := make(chan error, 1)
	go func() { closed <- q.d.srv.Close() }()
	awaitDriver(t, q.d, "the grace period ends", func() bool { return q.d.forceClosed })
	q.release()
	q.expectClosed()
	if err := <-closed; err != nil {
		t.Error(err)
	}
}
