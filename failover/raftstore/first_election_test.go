package raftstore

import (
	"testing"
	"time"

	"repld/test/support/bubble"
)

// A long election timeout delays no start, and a voter that returns deposes no leader.
func TestFirstElectionIgnoresLongTimeout(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := newCluster(t, "a", "b", "c")
		c.tune = func(o *Options) { o.Election = 10 * time.Second }
		for _, start := range []string{"first", "second"} {
			began := time.Now()
			c.start(c.names...)
			leader := c.leader()
			if took := time.Since(began); took > 2*defaultElection+2*joinRetryInterval {
				t.Errorf("the %s start took %v", start, took)
			}
			c.waitAllLoad(c.set(leader, "x"))
			term := c.get(leader).raft.Load().CurrentTerm()

			follower := c.follower(leader)
			c.kill(follower)
			c.start(follower)
			time.Sleep(3 * defaultElection)
			if now := c.get(c.leader()).raft.Load().CurrentTerm(); now != term {
				t.Errorf("the return of %s led from term %d to %d", follower, term, now)
			}
			for _, name := range c.names {
				c.kill(name)
			}
		}
	})
}
