package server

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"repld/internal/base/membudget"
	"repld/internal/redis/forward"
	"repld/test/support/bubble"
)

// storeLargeValue sets the key "large", so that four replies with it fill an answer.
func (p *simulatedPair) storeLargeValue() {
	p.connect(p.active).args("SET", "large", strings.Repeat("x", maxAnswerBytes/4))
}

// R29: the active stops in the middle of a batch of reads, and the link stays usable.
func TestAnswerToReadsIsBounded(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		p := newSimulatedPair(t)
		p.storeLargeValue()
		l, err := forward.Open(t.Context(), p)
		if err != nil {
			t.Fatal(err)
		}
		const reads = 100
		pipeline := func(b []byte) []byte { return append(b, strings.Repeat(encode("GET", "large"), reads)...) }
		for range 2 {
			if err := l.Send(forward.Request{Proto: 2, Commands: reads}, pipeline); err != nil {
				t.Fatal(err)
			}
			head, err := l.ReceiveHeader(nil)
			if err != nil || len(head.Lengths) != 4 || head.Refusal != forward.AnswerFull {
				t.Fatalf("%d replies, refusal %q, error %v", len(head.Lengths), head.Refusal, err)
			}
			if _, err := l.ReceiveReplies(head.Lengths, maxAnswerBytes); err != nil {
				t.Fatal(err)
			}
		}
	})
}

// R21: each command of a pipeline that needs several answers is executed once, and in order.
func TestFullAnswersKeepOrder(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		p := newSimulatedPair(t)
		p.storeLargeValue()
		c := p.connect(p.standby)
		c.do("WATCH w")
		before := p.active.stats.Commands.Load()
		const reads = 10
		var pipeline strings.Builder
		for i := range reads {
			fmt.Fprintf(&pipeline, "GET large\r\nEXISTS none%s\r\n", strings.Repeat(" large", i))
		}
		c.send(pipeline.String())
		for i := range reads {
			c.expectPrefixes(`"xxx`, fmt.Sprint(":", i))
		}
		if n := p.active.stats.Commands.Load() - before; n != 2*reads {
			t.Errorf("%d commands were executed, want %d", n, 2*reads)
		}
		expect(t, c.pipeline("MULTI", "INCR w", "EXEC"), "+OK", "+QUEUED", "[:1]")
	})
}

// R29: a link frees the buffers of medium requests and answers too, and then still works.
func TestIdleLinkFreesBuffers(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		p := newSimulatedPair(t)
		c := p.connect(p.standby)
		c.args("SET", "k", strings.Repeat("x", 40<<10))
		c.do("GET k")
		links := p.active.sessions()
		passTime(2 * linkReleaseDelay)
		if n := links[0].Input().Cap() + links[0].out.Cap(); n > idleBufferBytes {
			t.Errorf("the link keeps %d bytes", n)
		}
		expect(t, c.pipeline("DEL k"), ":1")
		if !slices.Equal(p.active.sessions(), links) {
			t.Error("the link was replaced")
		}
	})
}

// smallBudget returns a budget with 4 MiB of working memory.
func smallBudget() *membudget.Budget { return membudget.New(membudget.Options{Total: 16 * mib}) }

// R29: a large message waits for memory at its receiver. It holds one window there, and delays no
// other client.
func TestForwardedMessageWaitsForMemory(t *testing.T) {
	for _, message := range []string{"request", "answer"} {
		bubble.Run(t, message, func(t *testing.T) {
			budget := smallBudget()
			o, request, want := pairOptions{standby: budget}, encode("GET", "large"), `"xxx`
			if message == "request" {
				o, request, want = pairOptions{active: budget}, encode("SET", "k", strings.Repeat(value100k, 3)), "+OK"
			}
			p := newSimulatedPairWith(t, o)
			p.storeLargeValue()
			bubble.Settle()
			others := budget.Open(nil).NewCharge(membudget.Scripts)
			others.Set(3*mib + mib/4)
			c := p.connect(p.standby)
			c.send(request)
			passTime(20 * simulatedLatency)
			expect(t, p.connect(p.standby).pipeline("INCR n"), ":1")
			if u := budget.Usage(); u.Waiting != 1 || u.Input == 0 || u.Input+u.Output > forward.SmallMessage {
				t.Errorf("during the wait: %+v", u)
			}
			others.Set(0)
			c.expectPrefixes(want)
			passTime(3 * linkReleaseDelay)
			if u := budget.Usage(); u.Input+u.Output > 0 {
				t.Errorf("afterwards: %+v", u)
			}
		})
	}
}

// R29: of a pipeline, only the command that a node cannot hold is refused, and it works in parts.
func TestOversizedForwardedMessageGetsOOM(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		p := newSimulatedPairWith(t, pairOptions{active: smallBudget()})
		c := p.connect(p.standby)
		c.send("INCR n\r\n" + encode("RPUSH", "k", strings.Repeat("x", 2*mib)) + encode("RPUSH", "k", value100k))
		c.expectPrefixes(":1", "-"+forward.NoMemory, ":1")
		if n := p.active.opts.Memory.Usage().Refusals; n != 1 {
			t.Errorf("the request was refused %d times", n)
		}
	})
	bubble.Test(t, func(t *testing.T) {
		p := newSimulatedPairWith(t, pairOptions{standby: smallBudget()})
		p.storeLargeValue()
		c := p.connect(p.standby)
		c.send("EXISTS large\r\nMGET" + strings.Repeat(" large", 16) + "\r\nMGET large\r\n")
		c.expectPrefixes(":1", "-OOM", `["xxx`)
	})
}

// R29: pipelines whose answers together exceed the memory of both nodes are all served.
func TestForwardedPipelinesShareMemory(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		p := newSimulatedPairWith(t, pairOptions{active: smallBudget(), standby: smallBudget()})
		p.connect(p.active).args("SET", "k", value100k)
		const reads = 12
		var clients []*peer
		for range 8 {
			c := p.connect(p.standby)
			c.send(strings.Repeat("GET k\r\n", reads))
			clients = append(clients, c)
		}
		for _, c := range clients {
			c.expectPrefixes(slices.Repeat([]string{`"xxx`}, reads)...)
		}
		for _, s := range []*Server{p.active, p.standby} {
			if u := s.opts.Memory.Usage(); u.Evictions+u.Refusals > 0 {
				t.Errorf("%+v", u)
			}
		}
	})
}

// R21: if a link fails in the middle of a long answer, its writes are not executed again.
func TestAnswerLostBetweenWindows(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		p := newSimulatedPair(t)
		p.connect(p.active).args("MSET", "large", value100k[:70<<10], "small", "xxx") // one answer
		c := p.connect(p.standby)
		c.do("GET n") // opens the link
		increment := encode("EVAL", "return redis.call('INCR', 'n')", "0")
		c.send(increment + "GET large\r\n" + increment + "GET small\r\n")
		passTime(simulatedLatency / 2)
		l := p.standby.sessions()[0].fwd.awaited.Load()
		passTime(2 * simulatedLatency) // the first window has arrived
		l.Abort()
		c.expectPrefixes(":1", `"xxxx`, ":2", `"xxx"`)
		expect(t, c.pipeline("GET n"), `"2"`)
	})
}

// R29: workers get all the jobs that they pop, although these exceed the memory of a node.
func TestForwardedPopsLoseNothing(t *testing.T) {
	for _, short := range []string{"active", "standby"} {
		bubble.Run(t, short, func(t *testing.T) {
			budget := smallBudget()
			o := pairOptions{standby: budget}
			if short == "active" {
				o = pairOptions{active: budget}
			}
			p := newSimulatedPairWith(t, o)
			producer := p.connect(p.active)
			var workers []*peer
			for range 24 {
				producer.args("RPUSH", "jobs", value100k+value100k)
				workers = append(workers, p.connect(p.standby))
			}
			others := budget.Open(nil).NewCharge(membudget.Scripts)
			others.Set(3*mib + mib/2)
			for _, w := range workers {
				w.send("LPOP jobs\r\n")
			}
			passTime(8 * time.Second)
			if u := budget.Usage(); u.Waiting != len(workers) || u.Output > 0 {
				t.Errorf("all must wait, and hold no output: %+v", u)
			}
			expect(t, producer.pipeline("LLEN jobs"), fmt.Sprint(":", len(workers)))
			others.Set(0)
			for _, w := range workers {
				w.expectPrefixes(`"xxx`)
			}
		})
	}
}

// R29: a reply that a direct client would get as a stream waits for all its memory on a link.
func TestForwardedLargeStringWaitsForMemory(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		budget := smallBudget()
		p := newSimulatedPairWith(t, pairOptions{active: budget})
		c := p.connect(p.standby)
		c.args("SET", "k", strings.Repeat(value100k, 11))
		others := budget.Open(nil).NewCharge(membudget.Scripts)
		others.Set(3 * mib)
		c.send("GET k\r\n")
		passTime(time.Second)
		if u := budget.Usage(); u.Waiting != 1 || u.Output > 0 {
			t.Errorf("%+v", u)
		}
		others.Set(0)
		c.expectPrefixes(`"xxx`)
	})
}

// R29: a standby holds an answer only once, so it relays one of more than half its memory.
func TestAnswerIsNotCopied(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		p := newSimulatedPairWith(t, pairOptions{standby: smallBudget()})
		p.storeLargeValue()
		c := p.connect(p.standby)
		c.send("MGET" + strings.Repeat(" large", 10) + "\r\n")
		c.expectPrefixes(`["xxx`)
	})
}

// The model lets a message that does not fit meet each event that can end a wait. One with effects
// must always be delivered, and a large one without effects must never exceed the budget (R29).
func TestAdmissionModel(t *testing.T) {
	fate := func(m message, event string) string {
		mayWait, mayRefuse := m.admission()
		switch {
		case mayWait && event == "memory is freed":
			return "delivered"
		case mayWait && event == "the link ends", mayRefuse:
			return "dropped"
		}
		return "delivered beyond the budget"
	}
	for _, size := range []int{neverRefused, neverRefused + 1} {
		for _, m := range []message{{size, false}, {size, true}} {
			for _, event := range []string{"memory is freed", "the wait times out", "the link ends"} {
				got := fate(m, event)
				if (m.effects && got == "dropped") || (!m.effects && size > neverRefused && got == "delivered beyond the budget") {
					t.Errorf("%+v is %s when %s", m, got, event)
				}
			}
		}
	}
}
