package node

import (
	"errors"
	"testing"
	"time"

	"repld/internal/group/archiving"
	"repld/internal/operate/admin"
	"repld/test/support/bubble"
)

// A promotion that is interrupted while detaching from the archive leaves an alarm until the next
// one succeeds.
func TestShippedPromotionInterrupted(t *testing.T) { bubble.Test(t, testShippedPromotionInterrupted) }
func testShippedPromotionInterrupted(t *testing.T) {
	c, dir := newArchivingCluster(t, nil)
	a := c.nodes["a"]
	a.mustSet("k")
	a.backup(t)
	dr := newShippingCluster(t, dir, func(*Options) {})
	dr.start()
	z := dr.nodes["z"]
	until(t, func() error {
		if z.logEnd().LSN == 0 {
			return errors.New("not seeded")
		}
		return nil
	})
	// See TestInterruptedEndRaisesAlarm of the shipper.
	z.group.Alarms.Raise(archiving.AlarmShip, "a promotion was broken off")
	if _, err := z.promote(admin.PromoteRequest{AllowDataLoss: true}); err != nil || z.alarm(archiving.AlarmShip) != "" {
		t.Errorf("%v, alarm %q", err, z.alarm(archiving.AlarmShip))
	}
}

// newShippingCluster declares the node z, which follows the archive in dir.
func newShippingCluster(t *testing.T, dir string, tune func(*Options)) *cluster {
	return newCluster(t, 0, func(_ string, o *Options) {
		o.Cluster = "shop-dr"
		o.Ship.URL, o.Ship.Of, o.Ship.Every = "file://"+dir, "shop", 50*time.Millisecond
		tune(o)
	}, "z")
}
