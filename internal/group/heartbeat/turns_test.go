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
func TestTurns(t *testing.T) {
	const interval = time.Second
	for _, n := range []int{1, 2, 10, 11, 19, 64} {
		var turns Turns
		var now int64
		agent, c := &Agent{o: Options{Clock: func() failover.Mono { return failover.Mono(now) }}}, new(circle)
		for range n {
			l := &link{agent: agent, kick: make(chan struct{}, 1)}
			l.seat.circle.Store(c)
			c.links = append(c.links, l)
		}
		beaten := map[*link]int{}
		// turn responds to all heartbeats except those of deaf.
		turn := func(i int, deaf *link) (beats, woken int) {
			now += int64(interval)
			woken = len(turns.turn(c, interval))
			for _, l := range c.links {
				select {
				case <-l.kick:
					if beats, beaten[l] = beats+1, i; l != deaf {
						l.seat.answer(now)
					}
				default:
				}
			}
			return beats, woken
		}
		for i := 1; i <= 5*DozingBeat; i++ {
			if beats, woken := turn(i, nil); beats == 0 || beats > n/DozingBeat+1 || woken > 0 {
				t.Fatalf("%d links: %d beats, %d woken", n, beats, woken)
			}
			for _, l := range c.links {
				if i-beaten[l] >= DozingBeat {
					t.Fatalf("%d links: one had no turn from %d to %d", n, beaten[l], i)
				}
			}
		}
		deaf := c.links[0]
		for i, want := range []int{0, 0, n} {
			if _, woken := turn(i, deaf); woken != want {
				t.Errorf("%d links: %d woken %d turns after a beat without an answer", n, woken, i)
			}
		}
		deaf.seat.answer(now)
		now += int64(4 * interval)
		if _, woken := turn(0, nil); woken != n {
			t.Errorf("%d links: %d woken after a standstill", n, woken)
		}
	}
}

// bufferedConn is a connection whose peer wrote some data and then closed it.
type unread struct {
	net.Conn
	io.Reader
}

func (c unread) Read(b []byte) (int, error)    { return c.Reader.Read(b) }
func (unread) SetReadDeadline(time.Time) error { return nil }

// A response that was buffered during a process pause shows only that the peer was alive when the
// heartbeat was sent. It may have died since.
func TestAnswerAfterStandstill(t *testing.T) {
	const interval, sent = time.Second, failover.Mono(time.Hour)
	for _, tt := range []struct{ readAfter, vouches time.Duration }{
		{interval / 2, interval / 2},
		{time.Minute, unanswered * interval},
	} {
		l := &link{agent: &Agent{o: Options{
			Interval: interval,
			Clock:    func() failover.Mono { return sent + failover.Mono(tt.readAfter) },
			Answered: func(string, Response, failover.Mono, bool) {},
		}}}
		l.seat.circle.Store(new(circle))
		var wire bytes.Buffer
		if err := new(responses).write(&wire, Response{Seq: 1}); err != nil {
			t.Fatal(err)
		}
		if err := l.listen(unread{Reader: &wire}, &pending{sent: map[uint64]sentRequest{1: {at: sent}}}); !errors.Is(err, io.EOF) {
			t.Fatal(err)
		}
		if got := time.Duration(l.seat.vouch() - sent); got != tt.vouches {
			t.Errorf("read %v after its beat, it vouches for %v, want %v", tt.readAfter, got, tt.vouches)
		}
	}
}
