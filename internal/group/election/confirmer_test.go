package election

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"repld/failover"
	"repld/wal"
)

// testConfirmer is the confirmer of an active in epoch 2 that needs one of b and c.
type testConfirmer struct {
	*Confirmer
	lease    *Lease
	settings LeaseSettings
	serving  bool
	asked    int
	results  chan bool
}

func newTestConfirmer() *testConfirmer {
	c := &testConfirmer{serving: true, results: make(chan bool, 10)}
	c.Confirmer = NewConfirmer(ConfirmerOptions{
		Serving: func() bool { return c.serving },
		Ask:     func() { c.asked++ },
	})
	clock := func() failover.Mono { return 1 }
	c.lease = NewLease(failover.LeaseOptions{}, clock, func() LeaseSettings { return c.settings }, c.Confirmer)
	c.lease.BeginEpoch(2, wal.SyncSet{Members: []string{"b", "c"}, K: 1})
	return c
}

func (c *testConfirmer) confirm(epoch wal.Epoch, limit time.Duration) {
	c.Confirm(epoch, limit, func(confirmed bool) { c.results <- confirmed })
}

// expect checks the results since its last call.
func (c *testConfirmer) expect(t *testing.T, want ...bool) {
	t.Helper()
	synctest.Wait()
	var got []bool
	for len(c.results) > 0 {
		got = append(got, <-c.results)
	}
	if !slices.Equal(got, want) {
		t.Fatalf("results %v, want %v", got, want)
	}
}

// R14: one answer releases all requests that were waiting when it was asked for, and no later one.
func TestOneAnswerConfirmsAllEarlierRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestConfirmer()
		c.confirm(2, time.Second)
		c.confirm(2, time.Second)
		covered := c.LastWaiting()
		c.confirm(2, time.Second)
		if c.expect(t); !c.lease.Awaited() || c.asked == 0 {
			t.Errorf("awaited: %t; asked %d times", c.lease.Awaited(), c.asked)
		}
		c.RecordAnswer("c", 2, covered)
		c.expect(t, true, true)
		c.RecordAnswer("b", 2, covered)
		c.expect(t)
		c.RecordAnswer("b", 2, c.LastWaiting())
		if c.expect(t, true); c.lease.Awaited() {
			t.Error("a request still waits")
		}
	})
}

// R12, R14: a request fails at its own limit, when the node stops serving, and with its epoch.
func TestUnconfirmedRequestsFail(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestConfirmer()
		c.confirm(2, 5*time.Second)
		c.confirm(2, time.Second)
		time.Sleep(time.Second)
		c.expect(t)
		time.Sleep(confirmSweep)
		c.expect(t, false)

		c.serving = false
		c.FailAll()
		c.confirm(2, time.Second)
		c.expect(t, false, false)

		c.serving = true
		c.confirm(2, time.Second)
		c.lease.BeginEpoch(4, wal.SyncSet{})
		c.confirm(2, time.Second)
		c.expect(t, false, false)
	})
}

// A smaller sync set releases the requests that have waited for a lost member. With none, nobody is
// asked.
func TestEmptyQuorumConfirmsAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestConfirmer()
		c.confirm(2, time.Second)
		c.settings.Sets = []wal.SyncSet{{K: 0}}
		c.lease.ReloadSettings()
		c.confirm(2, time.Second)
		if c.expect(t, true, true); c.Needed() || c.asked != 1 {
			t.Errorf("needed: %t; asked %d times", c.Needed(), c.asked)
		}
	})
}
