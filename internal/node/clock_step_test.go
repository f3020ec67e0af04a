package node

import (
	"fmt"
	"testing"
	"time"

	"repld/test/support/bubble"
)

// R19: a step of the active's clock changes neither expiry, stream IDs, TIME nor frame times.
// Faults: C1
func TestClockStepOfActive(t *testing.T) { bubble.Test(t, testClockStepOfActive) }
func testClockStepOfActive(t *testing.T) {
	c, _ := newAutoCluster(t, nil)
	c.start()
	name := c.waitElected(0)
	c.waitSettled(name)
	g, client := c.nodes[name].group, c.nodes[name].serve(t)()
	ask(t, client, "SET lock first EX 3600")
	for _, skew := range []time.Duration{2 * time.Hour, 0, -2 * time.Hour, 0} {
		g.Voter.Clocks.SetSkew(skew)
		for _, seconds := range []string{
			"redis.call('EXPIRETIME','lock')-redis.call('TTL','lock')",
			"redis.call('XADD','s','*','f','v'):match('%d+')/1000",
			"redis.call('TIME')[1]",
		} {
			if got := ask(t, client, fmt.Sprintf(`EVAL "return math.abs(%s-%d)<5" 0`, seconds, time.Now().Unix())); got != ":1" {
				t.Errorf("skew %v: %s is not the present time: %s", skew, seconds, got)
			}
		}
		if off := time.Until(c.nodes[name].importLoader().Now()); off.Abs() > time.Second {
			t.Errorf("skew %v: an import expires keys by a time that is off by %v", skew, off)
		}
		if written, err := g.Log.TimeOf(g.Log.End().LSN); err != nil || time.Since(written).Abs() > time.Second {
			t.Errorf("skew %v: the last frame is dated %v: %v", skew, written, err)
		}
	}
}
