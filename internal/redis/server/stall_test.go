package server

import (
	"strings"
	"testing"
	"time"

	"repld/internal/base/sockio"
	"repld/internal/redis/commands"
	"repld/internal/redis/info"
)

// R29: the client that reads nothing is closed, and not the larger one that reads slowly.
func TestOnlyStalledClientIsEvicted(t *testing.T) {
	withBudget(t, func(t *testing.T, b *budgeted) {
		b.connect(encode("SET", "big", value100k)).expectPrefixes("+OK")
		reader := b.connect("MGET" + strings.Repeat(" big", 10) + "\r\n")
		deaf := b.connect("GET big\r\n")
		passTime(time.Second)
		b.others.Set(4 * mib)
		for _, want := range []uint64{0, 1, 1} {
			passTime(4 * time.Second)
			_, err := reader.r.Discard(commands.ChunkBytes)
			if u := b.usage(); err != nil || u.Evictions != want {
				t.Fatalf("want %d evictions: %v, %+v", want, err, u)
			}
		}
		deaf.expectClosed()
		if _, err := reader.r.Discard(10*len("$102400\r\n"+value100k+"\r\n") + len("*10\r\n") - 3*commands.ChunkBytes); err != nil {
			t.Error(err)
		}
	})
}

func TestWaitingForTheNodeIsNoStall(t *testing.T) {
	d := stallDetector{client: new(info.Client)}
	for _, serving := range []bool{true, false} {
		d.setServing(serving)
		for i := range 2 * linkGraceChecks {
			if got := d.check(linkGraceChecks, sockio.Queues{}); got != (!serving && i > linkGraceChecks) {
				t.Fatalf("serving %v, check %d: %v", serving, i, got)
			}
		}
	}
}

// R29: the socket shows that a client reads, or that it cannot because the node does not.
func TestStallIsJudgedBySocket(t *testing.T) {
	d := stallDetector{client: new(info.Client)}
	d.mu.unread = mib
	for i, c := range []struct {
		socket           sockio.Queues
		waiting, stalled bool
	}{
		{sockio.Queues{Unacknowledged: 900}, false, true},
		{sockio.Queues{Unacknowledged: 800}, false, false},
		{sockio.Queues{Unacknowledged: 800}, true, true},
		{sockio.Queues{Unacknowledged: 800, Unread: 1}, false, true},
		{sockio.Queues{Unacknowledged: 800, Unread: 1}, true, false},
	} {
		d.waiting.Store(c.waiting)
		if got := d.check(0, c.socket); got != c.stalled {
			t.Errorf("check %d: %v", i, got)
		}
	}
}

// R29: a client that reads a long pipeline slowly is held back. It is closed only if that leaves
// too little for a smaller client.
func TestSlowReaderPaysForItsMemory(t *testing.T) {
	withBudget(t, func(t *testing.T, b *budgeted) {
		other := b.connect(encode("SET", "page", value100k[:8000]))
		other.expectPrefixes("+OK")
		b.connect(strings.Repeat("GET page\r\n", 2000))
		// No write finishes, but the socket shows progress.
		readFor12Seconds := func() {
			for range 24 {
				for _, s := range b.sessions() {
					s.memory.stall.mu.Lock()
					s.memory.stall.mu.socket.Unacknowledged++
					s.memory.stall.mu.Unlock()
				}
				passTime(time.Second / 2)
			}
		}
		readFor12Seconds()
		if u := b.usage(); u.Evictions != 0 || u.Output < 2*mib || u.Waiting != 0 {
			t.Fatalf("the reader is not held back: %+v", u)
		}
		p := b.connect(encode("SET", "k", strings.Repeat(value100k, 3)))
		readFor12Seconds()
		p.expectPrefixes("+OK")
		if u := b.usage(); u.Evictions != 1 {
			t.Errorf("after a large write: %+v", u)
		}
	})
}
