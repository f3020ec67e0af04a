package group

import (
	"sync/atomic"
	"testing"
	"time"

	"repld/failover"
	"repld/internal/group/heartbeat"
	"repld/internal/operate/settings"
)

// R2, R14: the reply to a completed submission is sent at once only while the lease is valid or not
// required, and never after a process pause.
func TestReleased(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		mode            string
		reads           settings.Reads
		leased, without bool // whether a reply is sent with and without a lease
	}{
		"manual, linearizable":    {settings.FailoverManual, settings.ReadsLinearizable, true, false},
		"manual, local":           {settings.FailoverManual, settings.ReadsLocal, true, true},
		"manual, lease":           {settings.FailoverManual, settings.ReadsLease, true, false},
		"automatic, linearizable": {settings.FailoverAutomatic, settings.ReadsLinearizable, true, false},
		"automatic, local":        {settings.FailoverAutomatic, settings.ReadsLocal, true, false},
		"automatic, lease":        {settings.FailoverAutomatic, settings.ReadsLease, true, false},
	} {
		t.Run(name, func(t *testing.T) {
			var now atomic.Int64
			now.Store(int64(time.Hour))
			g := openStoppedGroup(t, 1, func(o *Options) {
				o.Failover.Mode, o.Reads, o.Heartbeat.Pause = c.mode, c.reads, time.Hour
				o.Clock = func() failover.Mono { return failover.Mono(now.Load()) }
			})
			want := func(when string, released bool) {
				t.Helper()
				if got := g.backend.TryConfirmActive(); got != released {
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
