package server

import (
	"testing"

	"repld/test/support/bubble"
)

func TestActiveLearnsTheClientOfAForwardedFlush(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		p := newSimulatedPair(t)
		reports := make(chan AuditedCommand, 8)
		p.active.opts.OnAudited = func(c AuditedCommand) { reports <- c }
		client := p.connect(p.standby)
		for _, pipeline := range [][]string{
			{"SET k v", "FLUSHALL"},
			{"EVAL return(redis.call('FLUSHALL')) 0"},
			{"MULTI", "SWAPDB 1 x", "EVAL return(redis.call('FLUSHALL')) 0", "EXEC"},
			{"REPLD.ONCE id 60000 FLUSHALL"},
		} {
			client.pipeline(pipeline...)
			if len(reports) != 1 {
				t.Fatalf("%q: %d reports", pipeline, len(reports))
			}
			if c := <-reports; c.Client.Addr != "socket:0" || c.Standby != "b" {
				t.Errorf("%q: got %+v", pipeline, c)
			}
		}
	})
}
