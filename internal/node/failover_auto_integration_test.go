//go:build integration

package node

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"repld/test/support/bubble"
)

// A node whose application does not answer hands over to one whose application does.
func TestUnhealthyApplication(t *testing.T) { bubble.Test(t, testUnhealthyApplication) }
func testUnhealthyApplication(t *testing.T) {
	dir := t.TempDir()
	// A node's health check fails while a file with its name exists.
	c, _ := newAutoCluster(t, func(name string, o *Options) {
		o.Probe.Command, o.Probe.Interval, o.Probe.Failures = []string{"test", "!", "-e", filepath.Join(dir, name)}, 20*time.Millisecond, 1
	})
	c.start()
	active := c.waitElected(0)
	c.waitSettled(active)
	epoch := c.nodes[active].epoch()
	requireNoError(t, os.WriteFile(filepath.Join(dir, active), nil, 0o600))
	next := c.waitElected(epoch, active)
	if c.nodes[next].epoch() != epoch+1 {
		t.Fatalf("epoch %d after %d", c.nodes[next].epoch(), epoch)
	}
	c.waitSettled(next)
}
