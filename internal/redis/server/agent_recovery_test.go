package server

import (
	"testing"
	"time"

	"repld/internal/redis/backend"
	"repld/internal/redis/forward"
	"repld/test/support/bubble"
)

// R42: the reply to a pop outlasts an outage of minutes, and other replies do not.
func TestReplyOfPopIsKeptLonger(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		n := newAgentNode(t, Options{})
		s := n.stream("app")
		for _, x := range []struct {
			line   string
			isLong bool
		}{{"RPUSH jobs j", false}, {"BLPOP jobs 0", true}} {
			s.link().do(x.line)
			n.state.mu.Lock()
			last, err := n.state.mu.seq.LastResultExpiry(time.Now())
			n.state.mu.Unlock()
			if kept := time.Until(last); err != nil || (kept > forward.BlockedReplyKeep-time.Second) != x.isLong {
				t.Errorf("%s: the reply is kept for %s: %v", x.line, kept, err)
			}
		}
	})
}

// R42: commands that only follow a write with an unknown outcome have done nothing, and are sent
// again.
func TestUncommittedBatchWithoutRecordIsSentAgain(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		n := newAgentNode(t, Options{})
		_, connect := newTestAgent(t, n.stream("app"))
		c, subscriber := connect(), n.client("app")
		subscriber.do("SUBSCRIBE news")
		setResult := func(err error) {
			n.state.knobs.Lock()
			defer n.state.knobs.Unlock()
			n.state.knobs.result = err
		}
		setResult(backend.ErrUnknown)
		c.send("WATCH k\r\nPUBLISH news once\r\n")
		passTime(simulatedWait / 4)
		setResult(nil)
		expect(t, c.replies(2), "+OK", ":1")
		expect(t, subscriber.pushedMessages(), `["message" "news" "once"]`)
	})
}
