package heartbeat

import (
	"bytes"
	"errors"
	"io"
	"net"
	"testing"
	"time"

	"repld/failover"
)

// In a rotation of any size, some link sends in each interval and every link sends within ten. All
// links are woken two ticks after a missed response, or after a process pause.
func TestRoundRobin(t *testing.T) {
	const interval = time.Second
	for _, n := range []int{1, 2, 10, 11, 19, 64} {
		var turns RoundRobin
		var now int64
		agent, c := &Agent{o: Options{Clock: func() failover.Mono { return failover.Mono(now) }}}, new(rotation)
		for range n {
			l := &link{agent: agent, kick: make(chan struct{}, 1)}
			l.slot.rotation.Store(c)
			c.links = append(c.links, l)
		}
		lastBeat := map[*link]int{}
		// turn responds to all heartbeats except those of unresponsive.
		turn := func(i int, unresponsive *link) (beats, woken int) {
			now += int64(interval)
			woken = len(turns.advance(c, interval))
			for _, l := range c.links {
				select {
				case <-l.kick:
					if beats, lastBeat[l] = beats+1, i; l != unresponsive {
						l.slot.recordResponse(now)
					}
				default:
				}
			}
			return beats, woken
		}
		for i := 1; i <= 5*QuiescedIntervals; i++ {
			if beats, woken := turn(i, nil); beats == 0 || beats > n/QuiescedIntervals+1 || woken > 0 {
				t.Fatalf("%d links: %d beats, %d woken", n, beats, woken)
			}
			for _, l := range c.links {
				if i-lastBeat[l] >= QuiescedIntervals {
					t.Fatalf("%d links: one had no turn from %d to %d", n, lastBeat[l], i)
				}
			}
		}
		unresponsive := c.links[0]
		for i, want := range []int{0, 0, n} {
			if _, woken := turn(i, unresponsive); woken != want {
				t.Errorf("%d links: %d woken %d turns after a beat without an answer", n, woken, i)
			}
		}
		unresponsive.slot.recordResponse(now)
		now += int64(4 * interval)
		if _, woken := turn(0, nil); woken != n {
			t.Errorf("%d links: %d woken after a standstill", n, woken)
		}
	}
}

// bufferedConn is a connection whose peer wrote some data and then closed it.
type bufferedConn struct {
	net.Conn
	io.Reader
}

func (c bufferedConn) Read(b []byte) (int, error)    { return c.Reader.Read(b) }
func (bufferedConn) SetReadDeadline(time.Time) error { return nil }

// A response that was buffered during a process pause shows only that the peer was alive when the
// heartbeat was sent. It may have died since.
func TestResponseAfterProcessPause(t *testing.T) {
	const interval, sent = time.Second, failover.Mono(time.Hour)
	for _, tt := range []struct{ readAfter, vouches time.Duration }{
		{interval / 2, interval / 2},
		{time.Minute, maxMissedTicks * interval},
	} {
		l := &link{agent: &Agent{o: Options{
			Interval:   interval,
			Clock:      func() failover.Mono { return sent + failover.Mono(tt.readAfter) },
			OnResponse: func(string, Response, failover.Mono) bool { return false },
		}}}
		l.slot.rotation.Store(new(rotation))
		var wire bytes.Buffer
		if err := new(responses).write(&wire, Response{Seq: 1}); err != nil {
			t.Fatal(err)
		}
		if err := l.receiveLoop(bufferedConn{Reader: &wire}, &pendingRequests{sent: map[uint64]sentRequest{1: {at: sent}}}); !errors.Is(err, io.EOF) {
			t.Fatal(err)
		}
		if got := time.Duration(l.slot.lastAlive() - sent); got != tt.vouches {
			t.Errorf("read %v after its beat, it vouches for %v, want %v", tt.readAfter, got, tt.vouches)
		}
	}
}
