//go:build integration

package server

import (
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
	return queueRequest(t, s, path, line)
}

// queueRequest sends line on the first connection of s, behind a backlog that no worker serves.
func queueRequest(t *testing.T, s *Server, path, line string) queuedPeer {
	t.Helper()
	p := dial(t, path)
	p.do("PING")
	d := onlyDriver(t, s)
	d.mu.Lock()
	d.session.misses = maxMissScore
	d.mu.Unlock()

	s.cold.start.Do(func() {})
	release := sync.OnceFunc(func() { s.loopsDone.Go(s.serveColdQueue) })
	t.Cleanup(release)
	addBacklog(s, 1)
	p.send(encode(strings.Fields(line)...))
	awaitDriver(t, d, "the request is queued", func() bool { return len(s.cold.drivers) == 2 })
	return queuedPeer{p, d, dial(t, path), release}
}

// addBacklog queues n connections without requests.
func addBacklog(s *Server, n int) {
	for range n {
		conn, _ := net.Pipe()
		d := newDriver(s, newSession(s, s.lastID.Add(1), "", "", false), conn)
		d.onClose = func() {}
		s.cold.drivers <- d
	}
}

func TestMissScore(t *testing.T) {
	// m is a read that misses, h one that hits, and w a write.
	for pattern, want := range map[string]bool{"m": true, "mhh": true, "mmmmmmmmmw": true, "h": false, "mhhhhh": false, "mw": false} {
		for _, score := range []missScore{0, maxMissScore} {
			for _, c := range strings.Repeat(pattern, 100) {
				if c == 'w' {
					score.recordWrite()
				} else {
					score.recordRead(c == 'm')
				}
			}
			if cold := score >= coldScore; cold != want {
				t.Errorf("%s: cold is %v, want %v", pattern, cold, want)
			}
		}
	}
}

func TestMissScoreFollowsCommands(t *testing.T) {
	s, path := startServer(t, Options{Backend: startCold(t, "MSET"+numbered(10, "k# PAD")).fakeBackend})
	p := dial(t, path)
	scoreAfter := func(line string) missScore {
		p.do(line)
		d := onlyDriver(t, s)
		d.mu.Lock()
		defer d.mu.Unlock()
		return d.session.misses
	}
	miss, hit, write := scoreAfter("GET k4"), scoreAfter("GET k4"), scoreAfter("SET k4 v")
	if miss <= hit || hit <= write {
		t.Errorf("scores after a miss, a hit and a write: %d, %d, %d", miss, hit, write)
	}
}

// A read is queued again only once. It then gets a goroutine that may wait for the disk.
func TestColdQueueRetriesOnce(t *testing.T) {
	s, path := startServer(t, Options{Backend: startCold(t, "MSET"+numbered(10, "k# PAD")).fakeBackend})
	q := queueRequest(t, s, path, "EXISTS k4")
	for _, want := range []int{minRetryBacklog + 1, minRetryBacklog} {
		for len(s.cold.drivers) > 0 {
			<-s.cold.drivers
		}
		addBacklog(s, minRetryBacklog)
		if q.d.afterColdQueue(nil); len(s.cold.drivers) != want {
			t.Errorf("%d connections are queued, want %d", len(s.cold.drivers), want)
		}
	}
	q.release()
	expect(t, []string{q.reply(), q.do("PING")}, ":1", "+PONG")
}

// Each client gets its own replies, in order, while it moves between its loop and the workers.
func TestColdQueueWithManyClients(t *testing.T) {
	const clients, rounds = 32, 30
	_, path := startServer(t, Options{Backend: startCold(t, "MSET"+numbered(clients*rounds+1, "k# # k#x PAD")).fakeBackend})
	var peers []*peer
	for range clients {
		peers = append(peers, dial(t, path))
	}
	for round := range rounds {
		n := func(client int) string { return strconv.Itoa(1 + client*rounds + round) }
		for i, p := range peers {
			p.send(encode("GET", "k"+n(i)))
		}
		for i, p := range peers {
			p.send(encode("ECHO", "after"))
			expect(t, []string{p.reply(), p.reply()}, strconv.Quote(n(i)), `"after"`)
		}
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
