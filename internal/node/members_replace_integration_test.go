//go:build integration

package node

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/failover"
	"repld/internal/operate/admin"
	"repld/internal/operate/settings"
	"repld/test/support/bubble"
)

// The successor of a lagged standby inherits the delay, even from a machine that this active has
// never heard. A hot node does not replace it.
func TestLaggedMemberStaysLagged(t *testing.T) { bubble.Test(t, testLaggedMemberStaysLagged) }
func testLaggedMemberStaysLagged(t *testing.T) {
	delays := map[string]time.Duration{"c": time.Hour}
	c, a := withSpare(t, func(name string, o *Options) {
		if o.ApplyDelay = delays[name]; o.ApplyDelay > 0 {
			o.Mode = settings.ModeLagged
		}
		o.Invitation = func(_ string, _ failover.Roster, delay time.Duration) ([]byte, error) {
			return []byte(delay.String()), nil
		}
	})
	until(t, func() error {
		if a.group.Members.Get().Intent.Delays["c"].For == 0 {
			return errors.New("the delay of c is not recorded")
		}
		return nil
	})
	c.stop("c")
	c.stop("a")
	c.start("a")
	c.promote("a")
	a = c.nodes["a"]
	replace := admin.AddNodeRequest{Node: "d", Replaces: "c"}
	replaced := a.startAdd(replace)
	text, err := Join(t.Context(), c.options("d"), []string{"a"}, func([]byte) error { return nil })
	if string(text) != "1h0m0s" {
		t.Fatalf("the invitation has the delay %q: %v", text, err)
	}
	c.start("d") // as if its own configuration said hot
	if err := mustReceive(t, replaced, "the refusal"); !strings.Contains(fmt.Sprint(err), "c is a lagged standby, but d is a hot one") {
		t.Fatal(err)
	}
	c.stop("d")
	delays["d"] = time.Hour
	c.start("d")
	until(t, func() error {
		_, err := admin.AddNode.Run(t.Context(), a.api(), replace, ignore)
		return err
	})
	if m := a.group.Members.Get(); !m.IsOut("c") || m.Intent.Delays["d"].For != time.Hour {
		t.Errorf("left: %v, intent: %+v", m.Left, m.Intent)
	}
}

func TestReplacingExcludedNodeWarns(t *testing.T) { bubble.Test(t, testReplacingExcludedNodeWarns) }
func testReplacingExcludedNodeWarns(t *testing.T) {
	c, a := withSpare(t, func(_ string, o *Options) { o.Sync.Members = []string{"a", "b", "d"} })
	c.stop("c")
	ctx, cancel := context.WithTimeout(t.Context(), time.Second)
	defer cancel()
	var said string
	_, err := admin.AddNode.Run(ctx, a.api(), admin.AddNodeRequest{Node: "d", Replaces: "c"},
		func(e admin.Event) { said += e.Message })
	if !strings.Contains(said, "sync.members excludes c, but d will count") {
		t.Errorf("the command said %q, and ended with %v", said, err)
	}
}

// A replacement that needs consent for the removal names a command that accepts it.
func TestReplacementWithoutFailover(t *testing.T) { bubble.Test(t, testReplacementWithoutFailover) }
func testReplacementWithoutFailover(t *testing.T) {
	c := newCluster(t, 2, func(_ string, o *Options) {
		onRaft(o)
		o.Failover.Mode, o.Failover.Preferred = settings.FailoverAutomatic, "a"
		o.Sync.Policy = settings.PolicyBlock
	}, "a", "b", "c", "d")
	c.start()
	c.waitSettled(c.waitElected(0))
	a := c.nodes["a"]
	removeAnyway := func(node string) {
		out := c.detach(node)
		until(t, func() error {
			_, err := a.remove(node, true)
			return err
		})
		_ = mustReceive(t, out.ended, "the end of a removed node")
	}
	removeAnyway("d")
	c.disks["d"] = vfs.NewMem()
	replace := admin.AddNodeRequest{Node: "d", Replaces: "c"}
	replaced := a.startAdd(replace)
	c.start("d")
	err := mustReceive(t, replaced, "the refusal")
	if !strings.Contains(fmt.Sprint(err), "node remove c --without-failover --group default") {
		t.Fatal(err)
	}
	removeAnyway("c")
	_, err = admin.AddNode.Run(t.Context(), a.api(), replace, ignore)
	requireNoError(t, err)
}
