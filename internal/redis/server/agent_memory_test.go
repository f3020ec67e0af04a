package server

import (
	"strings"
	"testing"

	"repld/internal/base/membudget"
	"repld/test/support/bubble"
)

func newAgentWithBudget(t *testing.T, n *agentNode, budget *membudget.Budget) (*Server, func() *peer) {
	return newTestAgentWith(t, Options{ForwardWait: simulatedWait, Memory: budget}, n.stream("app"))
}

// R29
func TestAgentBudgetLimitsClientsOfSocket(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		agent, connect := newAgentWithBudget(t, newAgentNode(t, Options{}), smallBudget())
		var last *peer
		for range agent.spareClients() {
			last = connect()
		}
		expectStarts(t, []string{last.do("INCR n"), connect().reply()}, ":1", "-ERR max number of clients")
		if got := agent.AgentRefusals(); got != 1 {
			t.Errorf("%d refusals are counted", got)
		}
		last.do("QUIT")
		bubble.Settle()
		expect(t, connect().pipeline("INCR n"), ":2")
	})
}

func TestAgentMemoryErrorsNameItsFlag(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		n := newAgentNode(t, Options{})
		n.client("app").do("SETRANGE large 500000 x")
		read := "MGET" + strings.Repeat(" large", 20)
		_, small := newAgentWithBudget(t, n, smallBudget())
		_, large := newAgentWithBudget(t, n, membudget.New(membudget.Options{Total: 256 * mib}))
		for _, lines := range [][]string{{read}, {"MULTI", "INCR n", read, "EXEC"}} {
			got := small().pipeline(lines...)[len(lines)-1]
			if !strings.Contains(got, "agent's --limits-memory") || strings.Contains(got, "limits.memory") {
				t.Errorf("got %.200s", got)
			}
		}
		c := large()
		c.send(read + "\r\n")
		if head, err := c.r.ReadString('\n'); head != "*20\r\n" {
			t.Errorf("with more memory: %q, %v", head, err)
		}
	})
}
