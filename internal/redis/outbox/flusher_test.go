package outbox

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"repld/internal/base/sockio"
)

// socket takes up to room bytes from each TryWrite. A Write waits until reading is closed.
type socket struct {
	room            func() int
	reading, closed chan struct{}
	closing         sync.Once
	received        bytes.Buffer
	writes          int
	sent, dropped   atomic.Int64
}

const testTimeout = 10 * time.Second

func newSocket(f *Flusher, room func() int) (*socket, *Queue) {
	s := &socket{room: room, reading: make(chan struct{}), closed: make(chan struct{})}
	sent := func(n int) { s.sent.Add(int64(n)) }
	return s, New(s, f, nil, 1<<30, testTimeout, sent, func(int) { s.dropped.Add(1) })
}

func unlimited() int { return maxFlushed }

func (s *socket) TryWrite(b []byte) int {
	n, _ := s.received.Write(b[:min(len(b), s.room())])
	return n
}

func (s *socket) Write(b []byte) (int, error) {
	s.writes++
	select {
	case <-s.reading:
		return s.received.Write(b)
	case <-s.closed:
		return 0, net.ErrClosed
	}
}

func (s *socket) Close() error {
	s.closing.Do(func() { close(s.closed) })
	return nil
}

func (*socket) Queues() sockio.Queues { return sockio.Queues{} }

func TestClientThatKeepsUpNeedsNoGoroutineOrTimer(t *testing.T) {
	s, q := newSocket(new(Flusher), unlimited)
	for range 3 {
		q.Push([]byte("a"))
		q.Drain()
	}
	if s.received.String() != "aaa" || s.writes > 0 || q.mu.watch != nil || !q.Empty() {
		t.Errorf("received %q, with %d writes that may block", &s.received, s.writes)
	}
}

func TestStuckClientDelaysNoOtherAndIsDisconnected(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var f Flusher
		stuck, stuckQueue := newSocket(&f, func() int { return 2 })
		other, otherQueue := newSocket(&f, unlimited)
		began := time.Now()
		for range 2 {
			stuckQueue.Push([]byte("message"))
			otherQueue.Push([]byte("message"))
			synctest.Wait()
		}
		if other.received.String() != "messagemessage" {
			t.Errorf("the other client has received %q", &other.received)
		}
		if _, unsent := stuckQueue.Unsent(); unsent != 12 {
			t.Errorf("%d bytes are unsent, want 12", unsent)
		}
		stuckQueue.Drain()
		if stuck.dropped.Load() != 1 || time.Since(began) != testTimeout {
			t.Errorf("dropped %d times after %v", stuck.dropped.Load(), time.Since(began))
		}
	})
}

func TestPartialWritesKeepOrderAndCounts(t *testing.T) {
	rooms, sizes := rand.New(rand.NewPCG(1, 1)), rand.New(rand.NewPCG(1, 2))
	s, q := newSocket(new(Flusher), func() int { return rooms.IntN(3) * rooms.IntN(minChunk) })
	close(s.reading)
	var want []byte
	for i := range 2000 {
		message := fmt.Appendf(nil, "%*d", sizes.IntN(2<<sizes.IntN(16)), i)
		want = append(want, message...)
		q.Push(message)
		if sizes.IntN(3) == 0 {
			q.WaitUntilSent()
		}
	}
	q.Drain()
	if !bytes.Equal(s.received.Bytes(), want) || int(s.sent.Load()) != len(want) {
		t.Errorf("of %d bytes, %d were counted, and those received differ", len(want), s.sent.Load())
	}
	if q.mu.bytes != 0 || q.mu.memory != 0 {
		t.Errorf("%d bytes are unsent, and %d charged", q.mu.bytes, q.mu.memory)
	}
}

// The publisher holds locks of the commit path.
func TestPushDoesNotWaitForAWrite(t *testing.T) {
	writing, resume := make(chan struct{}), make(chan struct{})
	s, q := newSocket(new(Flusher), func() int {
		close(writing)
		<-resume
		return 1
	})
	close(s.reading)
	q.Push([]byte("ab"))
	<-writing
	q.Push([]byte("cd"))
	close(resume)
	q.Drain()
	if s.received.String() != "abcd" {
		t.Errorf("received %q", &s.received)
	}
}
