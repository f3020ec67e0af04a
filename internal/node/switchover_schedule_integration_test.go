//go:build integration

package node

import (
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/internal/operate/admin"
	"repld/internal/operate/settings"
	"repld/test/support/bubble"
)

// If the target is not ready, here because its hook refuses, the switchover is retried. That is
// safe because nothing has changed.
func TestScheduleWaits(t *testing.T) { bubble.Test(t, testScheduleWaits) }
func testScheduleWaits(t *testing.T) {
	asked := filepath.Join(t.TempDir(), "asked")
	c := startThreeNodes(t, func(name string, o *Options) {
		if name == "b" { // refuses the first time
			o.Hooks = settings.Hooks{PrePromote: []string{"/bin/sh", "-c", "test -e " + asked + " || { touch " + asked + "; false; }"}, Timeout: waitTimeout}
		}
	})
	a := c.nodes["a"]
	a.mustSchedule(t, admin.SwitchoverRequest{To: "b", At: time.Now().Add(time.Second)})
	if why := a.outcome(0); !strings.Contains(why, "b is active in epoch") {
		t.Fatal(why)
	}
	if !fileExists(t, vfs.Default, asked) {
		t.Fatal("the hook was not asked")
	}
	c.waitSettled("b")
}
