package node

import (
	"maps"
	"strings"
	"testing"
	"time"

	"repld/test/support/bubble"
)

func TestNodesCountTheirAgents(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		s := newAgentSite(t)
		s.startSettled()
		a := s.startAgent("pw", "a", "b", "c")
		s.startAgent("pw", "a", "b", "c")
		a.client(a.socket).ask("INCR n", ":1") // its link is no further agent
		for want := 2; want > 0; want-- {
			time.Sleep(time.Second)
			for name, m := range s.nodes {
				if _, load := m.clientLoad(); !maps.Equal(load.Agents, map[string]int{"unknown": want}) {
					t.Errorf("%s counts %v, want %d", name, load.Agents, want)
				}
			}
			a.stop()
		}
	})
}

func TestAgentLogsAndCountsRefusals(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		s := newAgentSite(t)
		s.startSettled()
		a := s.startAgent("pw", "a", "b", "c")
		c := a.client(a.socket)
		for range 20 {
			c.match("CONFIG SET timeout 1", "NOPERM an agent")
			c.match("CONFIG GET secret", "NOPERM this user")
			c.match("INCRBY n secret", "not an integer")
			c.match(`EVAL "return redis.error_reply('NOPERM secret')" 0`, "NOPERM")
		}
		for text, want := range map[string]int{"command=config|set": 1, "command=config|get": 1, "secret": 0} {
			if lines, _ := a.counts(text); lines != want {
				t.Errorf("%d lines with %s", lines, text)
			}
		}
		if _, metrics := a.get("/metrics"); !strings.Contains(metrics, "\nrepld_agent_refusals_total 40\n") {
			t.Error(metrics)
		}
	})
}

func TestAgentFailsPingInAnOutage(t *testing.T) {
	for name, begin := range map[string]func(s *agentSite, node string) (end func()){
		"silent nodes": func(s *agentSite, node string) func() {
			s.ports[node].Silence(true)
			return func() { s.ports[node].Silence(false) }
		},
		"a revoked login": func(s *agentSite, node string) func() {
			s.nodes[node].server.SetACL(appUser(s.t, "other"))
			return func() { s.nodes[node].server.SetACL(appUser(s.t, "pw")) }
		},
	} {
		bubble.Run(t, name, func(t *testing.T) {
			s := newAgentSite(t)
			s.startSettled()
			a := s.startAgent("pw", "a", "b", "c")
			time.Sleep(time.Second)
			ends := []func(){begin(s, "a"), begin(s, "b"), begin(s, "c")}
			time.Sleep(9 * time.Second)
			c := a.client(a.socket)
			c.ask("PING", "+PONG")
			time.Sleep(8 * time.Second)
			c.match("PING", "^-MASTERDOWN The agent reaches no active.* a:6379: ")
			for _, end := range ends {
				end()
			}
			a.setFolder("pw", "c", "b", "a") // which ends the pause after a rejection
			time.Sleep(8 * time.Second)
			c.ask("PING", "+PONG")
			for _, text := range []string{"the agent cannot serve", "the agent serves again"} {
				if lines, _ := a.counts(text); lines != 1 {
					t.Errorf("%d lines with %q", lines, text)
				}
			}
		})
	}
}

// R15: a cluster that was set up again looks like a replaced active, so an operator must decide.
func TestAgentLogsThatItsClusterIsNew(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		s := newAgentSite(t)
		active := s.startSettled()
		agentFaults["switchover"](s, active, active)
		a := s.startAgent("pw", "a", "b", "c")
		a.client(a.socket).ask("INCR n", ":1")
		for _, name := range []string{"a", "b", "c"} {
			s.stop(name)
		}
		again := newAgentSite(t)
		again.clients = s.clients
		again.startSettled()
		time.Sleep(11 * time.Second)
		if lines, _ := a.counts("set up again, restart the agent"); lines != 1 {
			t.Errorf("%d lines name the remedy", lines)
		}
		a.stop()
		a = s.startAgent("pw", "a", "b", "c")
		a.client(a.socket).ask("INCR n", ":1")
	})
}
