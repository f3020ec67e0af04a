//go:build integration

package node

import (
	"strings"
	"testing"
	"time"

	"repld/internal/group/eviction"
	"repld/internal/operate/settings"
	"repld/test/support/bubble"
)

func TestRestartWithHigherLimitEvictsNothing(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		limit := settings.Size(100_000)
		c := newCluster(t, 0, func(_ string, o *Options) {
			o.Limits.Size = limit
			o.Evict.Policy = "volatile-ttl"
		}, "a")
		c.start()
		client := c.nodes["a"].inlineClient()
		client.retry("size_counting:0", "INFO repld")
		client.require("+OK", "SET job %s EX 9000", strings.Repeat("x", 50_000))
		c.stop("a")
		limit = 7_000_000
		c.start()
		client = c.nodes["a"].inlineClient()
		client.retry("+OK", "SET more %s", strings.Repeat("x", 49_000))
		client.retry(":7000000", "INFO repld")
		client.require(":1", "EXISTS job")
	})
}

// A reload that changes no setting applies the active's limit only if that is higher.
func TestUnchangedReloadOnlyRaisesLimit(t *testing.T) {
	for configured, want := range map[int64]int64{1000: 2000, 3000: 3000} {
		bubble.Test(t, func(t *testing.T) {
			c := startThreeNodes(t, nil)
			a, b := c.nodes["a"], c.nodes["b"]
			a.group.ReloadSizeLimit(eviction.Limit{Bytes: 2000})
			a.inlineClient().retry("size_counting:0", "INFO repld")
			b.group.ReloadSizeLimit(eviction.Limit{Bytes: configured})
			c.promote("b")
			c.waitSettled("b")
			b.waitForAlarm(eviction.AlarmPending, true)
			b.group.ReloadSizeLimit(eviction.Limit{Bytes: configured})
			time.Sleep(time.Second) // of the bubble's clock
			if got := b.nodeStatus().SizeLimit.Limit; got != want {
				t.Errorf("the limit is %d, want %d", got, want)
			}
		})
	}
}
