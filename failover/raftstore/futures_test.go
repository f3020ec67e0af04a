//go:build integration

package raftstore

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"repld/failover/tokentest"
)

// Commands that are committed but not yet applied when the store closes still complete, so no
// caller hangs.
func TestCloseAnswersCommittedCommands(t *testing.T) {
	t.Parallel()
	c := newCluster(t, voterNames(3)...)
	c.tune = func(o *Options) { o.Election = time.Second } // Close waits 10 × Election
	c.start(c.names...)
	leader := c.leader()
	s := c.get(leader).Store
	var open atomic.Int32
	s.token.mu.Lock() // the state machine is slow
	r := s.raft.Load()
	for i := range int32(8) {
		last := r.LastIndex()
		open.Add(1)
		go func() {
			defer open.Add(-1)
			// Any answer will do.
			_, _ = s.setAsLeader(context.Background(), casCommand{Next: tokentest.Next(1, "a")})
		}()
		c.until(func() error { // wait until it is queued, or rejected after a leader change
			if r.AppliedIndex() <= last && open.Load() > i {
				return fmt.Errorf("command %d is not committed", i)
			}
			return nil
		})
	}
	time.AfterFunc(50*time.Millisecond, s.token.mu.Unlock)
	c.kill(leader)
	c.until(func() error {
		if n := open.Load(); n > 0 {
			return fmt.Errorf("%d commands have no answer", n)
		}
		return nil
	})
}
