package server

import (
	"strings"
	"testing"

	"repld/test/support/bubble"
)

// In every order of events, a kill is complete exactly when the request that it found has ended.
func TestPendingRequestInEveryOrder(t *testing.T) {
	const steps, orders = 7, 3 * 3 * 3 * 3 * 3 * 3 * 3
	for order := range orders {
		var k pendingRequest
		var kills []<-chan struct{}
		inFlight, complete := false, 0
		for step, rest := 0, order; step < steps; step, rest = step+1, rest/3 {
			switch rest % 3 {
			case 0:
				k.begin()
				inFlight = true
			case 1:
				k.end()
				inFlight, complete = false, len(kills)
			case 2:
				kills = append(kills, k.done())
				if !inFlight {
					complete = len(kills)
				}
			}
			for i, ended := range kills {
				if got := ended == nil || isClosed(ended); got != (i < complete) {
					t.Fatalf("order %d, step %d: kill %d is complete: %t", order, step, i, got)
				}
			}
		}
	}
}

func TestKillOnAStandbyWaitsForTheForwardedWrite(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		p := newSimulatedPair(t)
		killed, killer, direct := p.connect(p.standby), p.connect(p.standby), p.connect(p.active)
		id := killed.do("CLIENT ID")[1:]
		killed.do("SET k first")
		killed.send(encode("SET", "k", "late"))
		passTime(simulatedLatency / 3)
		expect(t, killer.pipeline("CLIENT KILL ID "+id), ":1")
		direct.do("SET k new")
		passTime(simulatedWait)
		expect(t, direct.pipeline("GET k"), `"new"`)
	})
}

func TestKillSucceedsOnlyAfterTheForwardedRequest(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		p := newSimulatedPair(t)
		killed, killer := p.connect(p.standby), p.connect(p.standby)
		kill := "CLIENT KILL ID " + killed.do("CLIENT ID")[1:]
		killed.do("SET k first")
		p.link.Hold(true)
		killed.send(encode("SET", "k", "late"))
		passTime(simulatedLatency)
		p.connect(p.standby).send(encode(strings.Fields(kill)...))
		passTime(simulatedLatency)
		if reply := killer.do(kill); !strings.HasPrefix(reply, "-ERR The client is killed") {
			t.Fatalf("a second kill: %s", reply)
		}
		direct := p.connect(p.active)
		expect(t, direct.pipeline("CLIENT KILL ADDR forwarded:b"), ":1")
		p.link.Hold(false)
		passTime(simulatedWait)
		expect(t, direct.pipeline("GET k"), `"first"`)
	})
}
