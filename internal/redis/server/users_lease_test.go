package server

import (
	"testing"
	"time"

	"repld/test/support/bubble"
)

// waitingForLease returns a replicated user's connection to the standby, whose command waits for
// the lease. If retried is true, the lease has lapsed only after an attempt to forward it.
func (m *endingModel) waitingForLease(command string, retried bool) (c *peer, id string, grant func()) {
	c = m.connect(m.standby)
	expect(m.t, c.pipeline("AUTH u p"), "+OK")
	id = c.do("CLIENT ID")[1:]
	if retried {
		m.unreachable.Store(true)
		m.standby.links.DropIdle()
		c.send(command)
		passTime(simulatedLatency)
	}
	grant = m.withholdLease()
	if retried {
		m.unreachable.Store(false)
		m.changeRoles() // ends the pause between the attempts
	} else {
		c.send(command)
	}
	passTime(10 * simulatedLatency)
	return c, id, grant
}

// R25: the write of a client that has hung up outlasts a renewal of the lease, but no wait for an
// active. Its pop outlasts neither.
func TestClientLeavesDuringWaitForLease(t *testing.T) {
	for name, c := range map[string]struct {
		wait        time.Duration
		rolesChange bool
		wantWrite   bool
	}{
		"renewal":        {wait: simulatedLatency, wantWrite: true},
		"quick failover": {wait: simulatedLatency, rolesChange: true},
		"long outage":    {wait: 2 * shortLeaseWait},
	} {
		bubble.Run(t, name, func(t *testing.T) {
			m := newEndingModel(t)
			for _, retried := range []bool{false, true} {
				for _, probe := range []string{probeWrite, probePop} {
					m.direct.pipeline("DEL n q", "RPUSH q job")
					client, _, grant := m.waitingForLease(probe, retried)
					_ = client.conn.Close()
					passTime(c.wait)
					if c.wait > shortLeaseWait && len(m.standby.sessions()) > 0 {
						t.Errorf("%q, retried: %t: the session has outlived its client", probe, retried)
					}
					if c.rolesChange {
						m.changeRoles()
					}
					grant()
					passTime(simulatedWait)
					if wrote := m.exists("n"); wrote != (c.wantWrite && probe == probeWrite) || !m.exists("q") {
						t.Errorf("%q, retried: %t: wrote: %t, popped: %t", probe, retried, wrote, !m.exists("q"))
					}
				}
			}
		})
	}
}

func TestKillEndsWaitForLease(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		m := newEndingModel(t)
		for _, retried := range []bool{false, true} {
			worker, id, grant := m.waitingForLease(probePop, retried)
			began := time.Now()
			expect(t, m.connect(m.standby).pipeline("CLIENT KILL ID "+id), ":1")
			worker.expectClosed()
			if took := time.Since(began); took > 10*simulatedLatency {
				t.Errorf("retried: %t: the kill took %v", retried, took)
			}
			grant()
		}
	})
}
