package raftstore

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"repld/failover/tokentest"
)

// Commands that are committed and not yet applied when the store closes are answered: nothing waits for them for ever.
func TestCloseAnswersCommittedCommands(t *testing.T) {
	t.Parallel()
	c := newCluster(t, voterNames(3)...)
	c.tune = func(o *Options) { o.Election = time.Second } // Close waits ten of them
	c.start(c.names...)
	leader := c.leader()
	s := c.get(leader).Store
	var open atomic.Int32
	s.token.mu.Lock() // the state machine is slow
	for range 8 {
		open.Add(1)
		go func() {
			defer open.Add(-1)
			_, _ = s.setHere(context.Background(), command{Next: tokentest.Next(1, "a")}) // any answer will do
		}()
		time.Sleep(10 * time.Millisecond) // each is committed by itself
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
