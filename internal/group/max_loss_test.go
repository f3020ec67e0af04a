package group

import (
	"testing"
	"time"

	"repld/failover"
	"repld/internal/group/election"
	"repld/internal/operate/settings"
	"repld/wal"
)

// max_loss allows a loss only if every configured limit holds, and never if the loss is unknown.
func TestCheckMaxLoss(t *testing.T) {
	t.Parallel()
	now := failover.Mono(time.Hour)
	g := openStoppedGroup(t, 0, func(o *Options) { o.Clock = func() failover.Mono { return now } })
	p := failover.Plan{Target: wal.Position{LSN: 100}}
	for _, x := range []struct {
		name  string
		limit settings.Failover
		end   wal.LSN // last LSN that the active reported
		ago   time.Duration
		ok    bool
	}{
		{"nothing is missing", settings.Failover{MaxLossRecords: 10}, 100, 0, true},
		{"as many as allowed", settings.Failover{MaxLossRecords: 10}, 110, 0, true},
		{"one more", settings.Failover{MaxLossRecords: 10}, 111, 0, false},
		{"recent enough", settings.Failover{MaxLossTime: time.Second}, 100, time.Second, true},
		{"too long ago", settings.Failover{MaxLossTime: time.Second}, 100, time.Second + 1, false},
		{"few, but too long ago", settings.Failover{MaxLossRecords: 10, MaxLossTime: time.Second}, 101, 2 * time.Second, false},
		{"recent, but too many", settings.Failover{MaxLossRecords: 10, MaxLossTime: time.Minute}, 200, 0, false},
	} {
		g.o.Failover = x.limit
		g.autoPromoter.knownLag = election.KnownLag{}
		g.autoPromoter.knownLag.Observe(100, 100, now-failover.Mono(x.ago)) // fully caught up
		g.autoPromoter.knownLag.Observe(x.end, 100, now)
		if x.end == 100 && x.ago > 0 { // no heartbeat arrived after that
			g.autoPromoter.knownLag = election.KnownLag{}
			g.autoPromoter.knownLag.Observe(100, 100, now-failover.Mono(x.ago))
		}
		if said, ok := g.autoPromoter.checkMaxLoss(p); ok != x.ok || said == "" {
			t.Errorf("%s: %t, %s", x.name, ok, said)
		}
	}
	g.autoPromoter.knownLag = election.KnownLag{}
	for _, m := range []settings.Failover{{MaxLossTime: 365 * 24 * time.Hour}, {MaxLossRecords: 1 << 40}, {MaxLossBytes: 1 << 40}} {
		g.o.Failover = m
		if said, ok := g.autoPromoter.checkMaxLoss(p); ok {
			t.Errorf("an active that was never heard, %+v: %s", m, said)
		}
	}
}
