package server

import (
	"strings"
	"testing"
	"time"

	"repld/test/support/bubble"
)

const writeWithLargeReply = "MULTI\r\nINCR n\r\nGET large\r\nEXEC\r\n"

var repliesToLargeWrite = []string{"+OK", "+QUEUED", "+QUEUED", "[:"}

// R29: a write whose reply has grown returns its room before it waits for the active again.
func TestWriteHoldsNoRoomWhileItWaitsForActive(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		o := pairOptions{active: smallBudget(), standby: smallBudget()}
		p := newSimulatedPairWith(t, o)
		p.storeLargeValue()
		onStandby := occupy(o.standby, 3600<<10)
		c := p.connect(p.standby)
		c.send(writeWithLargeReply)
		passTime(time.Second)
		p.connect(p.active).args("SET", "large", strings.Repeat(value100k, 11))
		onActive := occupy(o.active, 3*mib)
		onStandby.Set(0)
		passTime(time.Second)
		if a, s := o.active.Usage(), o.standby.Usage(); a.Waiting != 1 || a.Output+s.Output > 0 {
			t.Errorf("active %+v, standby %+v", a, s)
		}
		onActive.Set(0)
		c.expectPrefixes(repliesToLargeWrite...)
		expect(t, c.pipeline("GET n"), `"1"`)
	})
}

// R29: a standby needs room only for what it receives.
func TestRoomExcludesInnerRepliesOfScript(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		p := newSimulatedPairWith(t, pairOptions{standby: smallBudget()})
		p.storeLargeValue()
		read := "redis.call('MGET'" + strings.Repeat(", 'large'", 20) + ")"
		c := p.connect(p.standby)
		c.send(encode("EVAL", "redis.call('INCR', 'n') return "+read, "0"))
		c.send(encode("EVAL", read+" return redis.call('INCR', 'n')", "0"))
		c.expectPrefixes("-"+errNoRoom.Error(), ":1")
	})
}

// R29: reads that share an answer with an effect need room too, although nothing is written.
func TestReadsBesidePublishNeedRoom(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		p := newSimulatedPairWith(t, pairOptions{standby: smallBudget()})
		p.storeLargeValue()
		both := "MGET" + strings.Repeat(" large", 20) + "\r\nPUBLISH c m\r\n"
		c := p.connect(p.standby)
		c.send(both + "MULTI\r\n" + both + "EXEC\r\n")
		c.expectPrefixes("-OOM", ":0", "+OK", "+QUEUED", "+QUEUED", "-OOM")
	})
}

// R29: a command waits while either its record or its reply fits, but not both.
func TestRecordAndReplyAreAwaitedTogether(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		budget := smallBudget()
		p := newSimulatedPairWith(t, pairOptions{active: budget})
		c := p.connect(p.standby)
		c.args("SET", "large", strings.Repeat(value100k, 11))
		others := occupy(budget, 1536<<10)
		c.send("MULTI\r\n" + encode("RPUSH", "k", value100k) + "GET large\r\nEXEC\r\n")
		passTime(time.Second)
		if u := budget.Usage(); u.Waiting != 1 || u.Output+u.Records > 0 {
			t.Errorf("%+v", u)
		}
		others.Set(0)
		c.expectPrefixes(repliesToLargeWrite...)
	})
}
