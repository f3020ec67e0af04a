package heartbeat

import (
	"testing"
	"time"

	"repld/failover"
)

// However many links a circle has, some beat in each interval and each in any ten. All are woken two turns after one of them was not answered, or after this process stood still.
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
		// turn answers all beats but those of deaf.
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
