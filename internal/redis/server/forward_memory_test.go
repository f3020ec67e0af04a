package server

import (
	"fmt"
	"slices"
	"strings"
	"testing"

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
			head, err := l.ReceiveHeader()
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
