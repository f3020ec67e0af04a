//go:build integration

package node

import (
	"context"
	"slices"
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
	all, err := admin.Verify.Run(t.Context(), active.api(), admin.VerifyRequest{}, func(e admin.Event) {
		said += e.Message + "\n"
		if e.AwaitsLagged {
			said += "awaits lagged\n"
		}
	})
	if err != nil || !all.OK || !strings.Contains(said, " are equal\nwaiting until ") ||
		!strings.Contains(said, "--lagged-log-only\nawaits lagged\nc: digest") {
		t.Errorf("%v\n%s", err, said)
	}

	ctx, interrupt := context.WithTimeout(t.Context(), time.Second)
	defer interrupt()
	if v, _ := admin.Verify.Run(ctx, active.api(), admin.VerifyRequest{}, ignore); v.OK {
		t.Errorf("after an interruption: %+v", v)
	}

	// A skipped node is not called equal, and the last complete result stays on record.
	for _, req := range []admin.VerifyRequest{{SkipLagged: true}, {WaitSeconds: 2}} {
		for _, asked := range []*testNode{active, c.nodes["c"]} {
			v, err := asked.verify(t, req)
			i := slices.IndexFunc(v.Nodes, func(d admin.NodeDigest) bool { return d.Skipped })
			if err != nil || v.OK || len(v.Compared()) != 2 || i < 0 || v.Nodes[i].Node != "c" {
				t.Fatalf("%+v: %+v, %v", req, v, err)
			}
			if last := asked.nodeStatus().Verified; last.Mark != all.Mark {
				t.Errorf("%+v has recorded %+v", req, last)
			}
		}
	}
}
