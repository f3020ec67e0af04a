//go:build integration

package node

import (
	"strings"
	"testing"
	"time"

	"repld/internal/operate/admin"
	"repld/internal/operate/settings"
	"repld/test/support/bubble"
)

func TestVerifyNamesLaggedStandby(t *testing.T) { bubble.Test(t, testVerifyNamesLaggedStandby) }
func testVerifyNamesLaggedStandby(t *testing.T) {
	c := newAutoClusterOn(t, newLAN(), func(name string, o *Options) {
		if name == "c" {
			o.Mode, o.ApplyDelay = settings.ModeLagged, 3*time.Second
		}
	}, "a", "b", "c")
	c.start()
	active := c.active()
	c.waitSettled(active.o.Name)
	said := ""
	_, err := admin.Verify.Run(t.Context(), active.api(), admin.VerifyRequest{}, func(e admin.Event) {
		said += e.Message + "\n"
	})
	if err != nil || !strings.Contains(said, "c is a lagged standby, and reaches the marker in 3s") {
		t.Errorf("%v\n%s", err, said)
	}
}
