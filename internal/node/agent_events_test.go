package node

import (
	"fmt"
	"sync"
	"testing"
	"time"

	"repld/internal/operate/setup"
	"repld/internal/redis/server"
	"repld/test/support/bubble"
)

// useWriteRole gives the user app the rules that replctl init writes.
func (s *agentSite) useWriteRole() {
	list, err := server.ParseACL(setup.ACLLine("app", "pw", setup.RoleWrite.ACLRules()))
	requireNoError(s.t, err)
	for _, m := range s.nodes {
		m.server.SetACL(list)
	}
}

// Programs that start together keep each other's classes, wherever they connect.
func TestProgramsAddEventsOnEveryPath(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		s := newAgentSite(t)
		active := s.startSettled()
		s.useWriteRole()
		a := s.startAgent("pw", "a", "b", "c")
		programs := map[string]*client{"Kg": a.client(a.socket)}
		for name, classes := range map[string]string{"a": "El", "b": "Es", "c": "E$"} {
			programs[classes] = s.nodes[name].client(t)
			programs[classes].ask("AUTH app pw", "+OK")
		}
		var running sync.WaitGroup
		for classes, c := range programs {
			running.Go(func() {
				c.ask("CONFIG SET notify-keyspace-events "+classes, "+OK")
				c.match("CONFIG GET notify-keyspace-events", fmt.Sprintf(`events\W.*[%c]`, classes[1]))
			})
		}
		running.Wait()
		subscriber := a.client(a.socket)
		subscriber.match("SUBSCRIBE __keyspace@0__:k", "subscribe")
		for range 2 {
			programs["Kg"].match("CONFIG GET notify-keyspace-events", `g\$lsKE`)
			programs["Kg"].ask("APPEND k v", ":1")
			programs["Kg"].ask("DEL k", ":1")
			requireNoError(t, subscriber.skipTo("append", time.Second))
			agentFaults["switchover"](s, active, active)
			active = s.others(active)[0]
		}
	})
}

// A program may ignore the reply, so a failover must not make its command fail.
func TestAgentAddsEventsInAFailover(t *testing.T) {
	for _, fault := range []string{"cut from its peers", "silent"} {
		bubble.Run(t, fault, func(t *testing.T) {
			s := newAgentSite(t)
			active := s.startSettled()
			s.useWriteRole()
			a := s.startAgent("pw", "a", "b", "c")
			c := a.client(a.socket)
			c.ask("INCR n", ":1")
			defer agentFaults[fault](s, active, active)()
			c.ask("CONFIG SET notify-keyspace-events KEA", "+OK")
			c.match("CONFIG GET notify-keyspace-events", "AKE")
		})
	}
}
