package raftstore

import (
	"errors"
	"sync"
	"testing"
	"time"

	"repld/failover"
	"repld/test/support/bubble"
	"repld/test/support/faultfs"
)

// These tests check R34.

// diskCluster has three voters, and a token that none of them holds.
type diskCluster struct {
	*cluster
	reported sync.Map // voter → failover.Mono
}

func startDiskCluster(t *testing.T) *diskCluster {
	c := &diskCluster{cluster: newCluster(t, "a", "b", "c")}
	c.tune = func(o *Options) {
		o.Timeout = waitTimeout
		o.Condition = func(voter string) failover.Condition {
			took, _ := c.reported.LoadOrStore(voter, failover.Mono(0))
			return failover.Condition{SyncTime: took.(failover.Mono)}
		}
	}
	for name, disk := range c.disks {
		c.disks[name] = faultfs.New(disk, 1)
	}
	c.start(c.names...)
	c.waitAllLoad(c.set(c.leader(), "x"))
	// A commit needs only a majority, and a voter without the last entry would lose an election.
	c.until(func() error {
		last := c.get(c.leader()).raft.Load().LastIndex()
		for _, name := range c.names {
			if c.get(name).raft.Load().LastIndex() != last {
				return errors.New(name + " lacks the last entry")
			}
		}
		return nil
	})
	return c
}

func (c *diskCluster) onSync(voter string, fault faultfs.Fault) {
	c.disks[voter].(*faultfs.FS).Add(faultfs.Rule{Ops: []faultfs.Kind{faultfs.OpSync}, Fault: fault})
}

func (c *diskCluster) slowDown(voter string) {
	const syncTime = 400 * time.Millisecond
	c.onSync(voter, faultfs.Slow(syncTime))
	c.reported.Store(voter, failover.Mono(syncTime))
}

func TestElectionWaitsForSlowVoter(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := startDiskCluster(t)
		leader := c.leader()
		slow := c.follower(leader)
		c.slowDown(slow)
		c.kill(leader)
		c.waitAllLoad(c.set(slow, "y"))
	})
}

func TestSlowVotersDoNotSplitVote(t *testing.T) {
	for range 5 { // Raft's timers are random
		bubble.Test(t, func(t *testing.T) {
			c := startDiskCluster(t)
			old := c.leader()
			term := c.get(old).raft.Load().CurrentTerm()
			for _, name := range c.names {
				c.slowDown(name)
			}
			c.kill(old)
			for _, name := range c.names {
				if v := c.get(name); v != nil {
					v.LeaderGone(Gone{Voter: old, Proof: true})
				}
			}
			next := c.leader()
			c.waitAllLoad(c.set(next, "y"))
			if now := c.get(next).raft.Load().CurrentTerm(); now != term+1 {
				t.Errorf("%s leads after %d elections", next, now-term)
			}
		})
	}
}

func TestSlowLeaderResigns(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := startDiskCluster(t)
		slow := c.leader()
		c.slowDown(slow)
		c.until(func() error {
			if c.leader() == slow {
				return errors.New("the slow voter leads")
			}
			return nil
		})
	})
}

func TestHungLeaderIsReplacedAndAnswers(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := startDiskCluster(t)
		hung := c.leader()
		healed := make(chan struct{})
		c.onSync(hung, func(call *faultfs.Call) (int, error) {
			<-healed
			return call.Do()
		})
		heal := sync.OnceFunc(func() { close(healed) })
		defer heal()
		token := c.set(c.follower(hung), "y")
		if s := c.get(hung).Status(); s.Rev >= token.Rev || s.Away != nil {
			t.Errorf("the hung voter reports %+v", s)
		}
		heal()
		c.waitAllLoad(token)
	})
}
