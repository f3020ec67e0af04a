package group

import (
	"sync/atomic"
	"testing"
	"time"

	"repld/failover"
	"repld/internal/group/heartbeat"
)

// R2, R14: a reply is sent without contacting peers only while the lease is valid or not required,
// and never after a process pause.
func TestReleased(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		o               FailoverOptions
		leased, without bool // whether a reply is sent with and without a lease
	}{
		"manual, linearizable":    {o: FailoverOptions{}, leased: true},
		"manual, local":           {o: FailoverOptions{LocalReads: true}, leased: true, without: true},
		"manual, confirmed":       {o: FailoverOptions{ConfirmedReads: true}},
		"automatic, linearizable": {o: FailoverOptions{Mode: FailoverAutomatic}, leased: true},
		"automatic, local":        {o: FailoverOptions{Mode: FailoverAutomatic, LocalReads: true}, leased: true},
		"automatic, confirmed":    {o: FailoverOptions{Mode: FailoverAutomatic, ConfirmedReads: true}},
	} {
		t.Run(name, func(t *testing.T) {
			var now atomic.Int64
			now.Store(int64(time.Hour))
			g := openStoppedGroup(t, 1, func(o *Options) {
				o.Failover, o.PauseLimit, o.Clock = c.o, time.Hour, func() failover.Mono { return failover.Mono(now.Load()) }
			})
			want := func(when string, released bool) {
				t.Helper()
				if got := NewBackend(g).TryConfirmActive(); got != released {
					t.Errorf("%s: released is %t", when, got)
				}
			}
			startCommitRule(t, g, 1)
			g.Lease.BeginEpoch(1, ours)
			want("before a voter has answered", c.without)

			g.Lease.RecordAck("b", heartbeat.Ack{Supports: true, Epoch: 1}, g.o.Clock())
			want("under the lease", c.leased)
			g.Guard.RecordPause()
			want("after a pause", false)
			g.Guard.Clear()
			want("once the peers were asked", c.leased)

			now.Add(int64(g.o.Failover.Lease))
			want("when the lease is over", c.without)
		})
	}
}
