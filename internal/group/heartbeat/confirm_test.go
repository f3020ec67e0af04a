package heartbeat

import (
	"context"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"repld/failover"
	"repld/wal"
)

// confirmingPeer supports epoch 2 of its active, and counts what it is asked.
type confirmingPeer struct {
	delay      atomic.Int64 // of each answer, after it was decided
	fenced     atomic.Bool
	heartbeats atomic.Int64
	questions  atomic.Int64
	confirmed  atomic.Uint64 // the last ticket, as the active has recorded it
}

func (p *confirmingPeer) supports(counter *atomic.Int64) bool {
	counter.Add(1)
	supports := !p.fenced.Load()
	time.Sleep(time.Duration(p.delay.Load()))
	return supports
}

// askingActive is an agent whose tickets wait for ever.
type askingActive struct {
	*Agent
	issued atomic.Uint64
	peers  map[string]*confirmingPeer
}

func (a *askingActive) LastWaiting() failover.Ticket { return failover.Ticket(a.issued.Load()) }

func (a *askingActive) RecordAnswer(voter string, epoch wal.Epoch, last failover.Ticket) {
	if epoch == 2 {
		a.peers[voter].confirmed.Store(uint64(last))
	}
}

// issue adds tickets one by one.
func (a *askingActive) issue(tickets int) {
	for range tickets {
		a.issued.Add(1)
		a.AskToConfirm()
		synctest.Wait()
	}
}

// startAskingActive connects an active to b and c, and waits for their first responses. Its next
// regular heartbeat is an hour later.
func startAskingActive(t *testing.T, version int) (a *askingActive, b, c *confirmingPeer) {
	a = &askingActive{peers: map[string]*confirmingPeer{"b": {}, "c": {}}}
	var running sync.WaitGroup
	o := Options{
		Interval:   time.Hour,
		Peers:      func() ([]Path, <-chan struct{}) { return []Path{{Peer: "b"}, {Peer: "c"}}, nil },
		Beat:       func() failover.Beat { return failover.Beat{Epoch: 2} },
		Clock:      func() failover.Mono { return 1 },
		OnRequest:  func(string, Request) Response { return Response{} },
		OnResponse: func(_ string, r Response, _ failover.Mono) bool { return r.Ack.Supports },
		Lost:       func(string) {},
		Refused:    func(string) {},
		Tickets:    a,
	}
	o.Dial = func(_ context.Context, to Path) (net.Conn, int, error) {
		p, theirs := a.peers[to.Peer], o
		theirs.Confirm = func(string, *failover.Beat) bool { return p.supports(&p.questions) }
		theirs.OnRequest = func(string, Request) Response {
			return Response{Ack: Ack{Supports: p.supports(&p.heartbeats), Epoch: 2}}
		}
		peer, err := NewAgent(theirs)
		here, there := net.Pipe()
		running.Go(func() { peer.Serve("a", there) })
		return here, version, err
	}
	var err error
	if a.Agent, err = NewAgent(o); err != nil {
		t.Fatal(err)
	}
	running.Go(func() { _ = a.Run(t.Context()) })
	t.Cleanup(running.Wait)
	synctest.Wait()
	return a, a.peers["b"], a.peers["c"]
}

// R14: a slow peer delays no other, gets one request for all tickets that have waited meanwhile,
// and confirms none that was issued after its request. An idle active asks nothing.
func TestEachPeerHasOneQuestionInFlight(t *testing.T) {
	for _, version := range []int{confirmVersion - 1, confirmVersion} {
		synctest.Test(t, func(t *testing.T) {
			a, fast, slow := startAskingActive(t, version)
			slow.delay.Store(int64(time.Second))
			a.issue(5)
			expect := func(p *confirmingPeer, confirmed uint64, asked int64) {
				t.Helper()
				synctest.Wait()
				heartbeats, questions := int64(1), asked
				if version < confirmVersion {
					heartbeats, questions = 1+asked, 0
				}
				if p.confirmed.Load() != confirmed || p.heartbeats.Load() != heartbeats || p.questions.Load() != questions {
					t.Errorf("protocol %d: ticket %d after %d heartbeats and %d questions, want %d, %d and %d", version,
						p.confirmed.Load(), p.heartbeats.Load(), p.questions.Load(), confirmed, heartbeats, questions)
				}
			}
			expect(fast, 5, 5)
			expect(slow, 0, 1)
			time.Sleep(time.Second)
			expect(slow, 1, 2)
			time.Sleep(time.Minute)
			expect(fast, 5, 5)
			expect(slow, 5, 2)
		})
	}
}

// R14: a fenced peer confirms nothing. It gets one heartbeat for its reason, and no more questions
// until it supports a heartbeat again.
func TestFencedPeerConfirmsNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b, _ := startAskingActive(t, confirmVersion)
		b.fenced.Store(true)
		a.issue(5)
		if b.confirmed.Load() != 0 || b.questions.Load() != 1 || b.heartbeats.Load() != 2 {
			t.Errorf("ticket %d after %d questions and %d heartbeats",
				b.confirmed.Load(), b.questions.Load(), b.heartbeats.Load())
		}
		b.fenced.Store(false)
		a.SendNow()
		synctest.Wait()
		if got := b.confirmed.Load(); got != 5 {
			t.Errorf("the heartbeat has confirmed ticket %d, want 5", got)
		}
		if a.issue(1); b.confirmed.Load() != 6 {
			t.Error("the peer is not asked again")
		}
	})
}
