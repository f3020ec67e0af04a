package server

import (
	"context"
	"net"
	"testing"
	"time"

	"repld/internal/redis/conn"
	"repld/test/support/bubble"
)

// beginSubscribe returns a session that has read a request, and has not executed it.
func beginSubscribe(t *testing.T, srv *Server, request string) *Session {
	s := newSession(srv, 100, "here", "there", false)
	t.Cleanup(s.Close)
	s.pushes.open = func() func([]byte) { return func([]byte) {} }
	s.Input().Feed([]byte(request + "\r\n"))
	if st := s.Step(t.Context()); st != conn.Blocking {
		t.Fatalf("%s: state %d", request, st)
	}
	return s
}

func TestPublishDoesNotOvertakeSubscribe(t *testing.T) {
	for subscribe, publish := range map[string]string{
		"SUBSCRIBE news":  "PUBLISH news hi\r\n",
		"SSUBSCRIBE news": "SPUBLISH news hi\r\n",
		"PSUBSCRIBE n*":   encode("EVAL", "return redis.call('publish', 'news', 'hi')", "0"),
	} {
		bubble.Run(t, subscribe, func(t *testing.T) {
			p := newSimulatedPair(t)
			start := time.Now()
			subscriber := beginSubscribe(t, p.active, subscribe)
			beginSubscribe(t, p.active, "SUBSCRIBE dropped").Close()
			publisher := p.connect(p.active)
			expect(t, publisher.pipeline("INCR n"), ":1")
			publisher.send(publish)
			passTime(time.Millisecond)
			beginSubscribe(t, p.active, "SUBSCRIBE later")
			subscriber.RunBlocking(t.Context())
			publisher.expectPrefixes(":1")
			if time.Since(start) >= maxSubscribeDelay {
				t.Error("the publisher has waited for a dropped or later subscription")
			}
		})
	}
}

// R25: what a standby forwards does not overtake a SUBSCRIBE that it has read, even if that is
// behind other changes. A task could otherwise publish its result to nobody.
func TestForwardedCommandFollowsSubscribe(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		p := newSimulatedPair(t)
		standby := newUnlistenedServer(t, Options{Backend: newFake(t), Forward: p, Messages: p})
		subscriber, caller, worker := p.connect(standby), p.connect(standby), p.connect(p.active)
		subscriber.do("SUBSCRIBE old")
		caller.do("INCR warm")
		worker.send("BLPOP tasks 0\r\nPUBLISH result done\r\n")
		subscriber.send("UNSUBSCRIBE old\r\n") // whose report the next one must wait for
		passTime(simulatedLatency / 4)
		subscriber.send("SUBSCRIBE result\r\n")
		passTime(simulatedLatency / 4)
		caller.do("RPUSH tasks t")
		expect(t, worker.replies(2), `["tasks" "t"]`, ":1")
		expect(t, subscriber.replies(3)[2:], `["message" "result" "done"]`)
	})
}

// A message that is on its way to a standby or an agent does not reach a later subscriber.
func TestSubscriberGetsNothingFromBefore(t *testing.T) {
	for name, connectors := range map[string]func(*testing.T) (publisher *peer, connect func() *peer){
		"standby": func(t *testing.T) (*peer, func() *peer) {
			p := newSimulatedPair(t)
			standby := newUnlistenedServer(t, Options{Backend: newFake(t), Forward: p, Messages: p})
			return p.connect(p.active), func() *peer { return p.connect(standby) }
		},
		"agent": func(t *testing.T) (*peer, func() *peer) {
			n := newAgentNode(t, Options{})
			_, connect := newTestAgent(t, n.stream("app"))
			near, far := simulatedPipe(0)
			n.startSession(far, true, false)
			publisher := peerOf(t, near)
			publisher.do("AUTH app pw")
			return publisher, connect
		},
	} {
		bubble.Run(t, name, func(t *testing.T) {
			publisher, connect := connectors(t)
			early := connect()
			early.do("SUBSCRIBE news")
			passTime(time.Second)
			late := connect()
			publisher.pipeline("PUBLISH news 1", "PUBLISH other x", "PUBLISH news 2", "PUBLISH other x")
			late.send("SUBSCRIBE news\r\n")
			expect(t, late.replies(1), `["subscribe" "news" :1]`)
			expect(t, publisher.pipeline("PUBLISH news 3"), ":2")
			expect(t, late.replies(1), `["message" "news" "3"]`)
			expect(t, early.replies(3), `["message" "news" "1"]`, `["message" "news" "2"]`, `["message" "news" "3"]`)
		})
	}
}

// unreachablePair is a pair whose active cannot be reached until a time.
type unreachablePair struct {
	*simulatedPair
	until time.Time
}

func (p unreachablePair) Open(ctx context.Context) (net.Conn, error) {
	if time.Now().Before(p.until) {
		return nil, net.ErrClosed
	}
	return p.simulatedPair.Open(ctx)
}

// R25: a standby's first subscription holds from its confirmation, even if no active has heard of
// it by then.
func TestSubscriptionWithoutActiveHolds(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		p := unreachablePair{newSimulatedPair(t), time.Now().Add(2 * time.Second)}
		subscriber := p.connect(newUnlistenedServer(t, Options{Backend: newFake(t), Messages: p}))
		subscriber.do("SUBSCRIBE news")
		expect(t, p.connect(p.active).pipeline("PUBLISH news hi"), ":0")
		expect(t, subscriber.replies(1), `["message" "news" "hi"]`)
	})
}

// R12: a subscription that never completes does not stop publishers.
func TestPublishPassesStuckSubscribe(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		p := newSimulatedPair(t)
		beginSubscribe(t, p.active, "SUBSCRIBE news")
		expect(t, p.connect(p.active).pipeline("PUBLISH news hi"), ":0")
	})
}

// The SUBSCRIBE of a new connection may be read after a PUBLISH that was sent later.
func TestPublishToNobodyAwaitsNewConnection(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		p := newSimulatedPair(t)
		publisher, subscriber := p.connect(p.active), p.connect(p.active)
		subscriber.pipeline("HELLO 3", "CLIENT SETINFO LIB-NAME app")
		publisher.send("PUBLISH news hi\r\n")
		passTime(time.Millisecond)
		subscriber.do("SUBSCRIBE news")
		publisher.expectPrefixes(":1")

		p.connect(p.active).do("HELLO 3") // and stays idle
		start := time.Now()
		expect(t, publisher.pipeline("PUBLISH news hi"), ":1")
		if time.Since(start) >= maxHandshakeDelay {
			t.Error("a message with a subscriber has waited")
		}
		expect(t, publisher.pipeline("PUBLISH other hi"), ":0")
	})
}

// Clients that connect for each request cost a publisher little time.
func TestIdleNewConnectionsRarelyDelayPublish(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		p := newSimulatedPair(t)
		publisher, start := p.connect(p.active), time.Now()
		for range 50 {
			p.connect(p.active).do("SELECT 1")
			expect(t, publisher.pipeline("PUBLISH news hi"), ":0")
		}
		if waited := time.Since(start); waited > 2*waitBudgetBurst {
			t.Errorf("50 messages have waited for %v", waited)
		}
	})
}
