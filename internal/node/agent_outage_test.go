package node

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"sync"
	"testing"
	"time"

	"repld/test/support/bubble"
	"repld/test/support/seed"
	"repld/test/support/testenv"
)

// R42: workers get the jobs that their pops have taken while their machine had no network, also
// beyond the pop's timeout. Other replies expire meanwhile.
func TestAgentDeliversJobAfterOutage(t *testing.T) {
	outages := []time.Duration{20 * time.Second, 4 * time.Minute}
	for _, outage := range outages[:testenv.Size(1, 2)] {
		bubble.Run(t, outage.String(), func(t *testing.T) {
			s := newAgentSite(t)
			active := s.startSettled()
			a, producer := s.startAgent("pw", "a", "b", "c"), s.startAgent("pw", "a", "b", "c")
			patient, hasty, idle := a.client(a.socket), a.client(a.socket), a.client(a.socket)
			subscriber := a.client(a.socket)
			subscriber.match("SUBSCRIBE control", "subscribe")
			patient.send("BRPOP patient 0")
			hasty.send("BRPOP hasty 2")
			idle.send("BRPOP idle 0")
			time.Sleep(time.Second)
			a.machine.Silence(true)
			pusher := producer.client(producer.socket)
			pusher.ask("LPUSH patient job", ":1")
			pusher.ask("LPUSH hasty job", ":1")
			pusher.ask("PUBLISH control stop", ":1")
			if err := subscriber.skipTo("stop", outage); !errors.Is(err, os.ErrDeadlineExceeded) {
				t.Errorf("a worker that is also a subscriber would have given up its pop: %v", err)
			}
			pusher.ask("EXISTS patient hasty", ":0")
			subscriber.match("PING", "pong")
			a.machine.Silence(false)
			requireNoError(t, patient.skipTo("job", waitTimeout))
			requireNoError(t, hasty.skipTo("job", waitTimeout))
			if err := subscriber.skipTo("stop", 12*time.Second); errors.Is(err, os.ErrDeadlineExceeded) {
				t.Error("the subscriber has missed its message, and is connected")
			}

			// A pop that has taken nothing goes on, or loses its connection if that has no proof.
			time.Sleep(time.Second)
			direct := s.nodes[active].client(t)
			direct.ask("LPUSH idle job", ":1")
			if err := idle.skipTo("job", time.Second); err != nil {
				direct.ask("LLEN idle", ":1")
				if outage < time.Minute || errors.Is(err, os.ErrDeadlineExceeded) {
					t.Errorf("the idle worker: %v", err)
				}
			}
		})
	}
}

// R25: whichever way the active fails, a subscriber gets each keyspace event once, or is
// disconnected. That costs no other subscriber its connection.
func TestAgentMissesNoKeyspaceEvent(t *testing.T) {
	disconnected := 0
	for name, fault := range agentFaults {
		for run := range testenv.Size(1, 10) {
			bubble.Run(t, fmt.Sprint(name, run), func(t *testing.T) {
				s := newAgentSite(t)
				active := s.startSettled()
				one, other := s.startAgent("pw", "a", "b", "c"), s.startAgent("pw", "a", "b", "c")
				writer, subscriber, bystander := one.client(one.socket), other.client(other.socket), other.client(other.socket)
				s.turnOnEvents(active)
				subscriber.match("SUBSCRIBE __keyspace@0__:route", "subscribe")
				bystander.match("SUBSCRIBE __keyspace@0__:quiet __keyevent@0__:del", "subscribe")
				bystander.reply()

				const writes = 50
				var running sync.WaitGroup
				running.Go(func() {
					for i := 1; i <= writes; i++ {
						writer.ask("INCR route", fmt.Sprint(":", i))
					}
				})
				random := rand.New(rand.NewPCG(seed.Seed(t), uint64(run)))
				time.Sleep(10*time.Millisecond + time.Duration(random.IntN(5000))*time.Microsecond)
				other.machine.Silence(name == "silent") // so that events are on their way
				time.Sleep(5 * time.Millisecond)
				end := fault(s, active, active)
				other.machine.Silence(false)
				running.Wait()
				end()

				n, closed := subscriber.countLines("incrby")
				if n > writes || (n < writes && !closed) || (closed && name == "switchover") {
					t.Errorf("the subscriber has %d of %d events; closed: %t", n, writes, closed)
				}
				if closed {
					disconnected++
				}
				writer.ask("INCR quiet", ":1")
				requireNoError(t, bystander.skipTo("incrby", time.Second))
			})
		}
	}
	if disconnected == 0 && !t.Failed() {
		t.Error("no run has lost an event")
	}
}

func (s *agentSite) turnOnEvents(active string) {
	s.nodes[active].client(s.t).ask("CONFIG SET notify-keyspace-events KEA", "+OK")
}
