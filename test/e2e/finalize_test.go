//go:build e2e

package e2e

import (
	"fmt"
	"strings"
	"testing"

	"repld/test/support/cluster"
	"repld/test/support/proc/proctest"
)

// Each of this release and the last one finalizes an upgrade on an active of the other.
func TestFinalizeUpgrade(t *testing.T) {
	last := cluster.LastRelease
	finalize := func(g goldenCluster, program, flag, want string) {
		t.Helper()
		args := strings.Fields("--config a.yml upgrade finalize " + flag)
		if out := g.await(program, args...); !strings.Contains(out, want) {
			t.Errorf("finalize %s does not print %q:\n%s", flag, want, out)
		}
	}
	g := unpackGolden(t, "../golden/state3/")
	old := proctest.Start(t, g.command(cluster.Released(t, last), "--config", "a.yml"))
	finalize(g, cluster.Binary(t, "replctl"), "--plan", "nothing was changed")
	if out := g.replctl("--config a.yml status"); !strings.Contains(out, "the state has version 3") {
		t.Errorf("the status does not mention the upgrade:\n%s", out)
	}
	finalize(g, cluster.Binary(t, "replctl"), "", "now has version 6")
	old.Kill()

	g = unpackGolden(t, "../golden/state3/")
	g.start("a")
	finalize(g, cluster.ReleasedReplctl(t, last), "", "already has version 6")
}

func wantReply(t *testing.T, n *cluster.Node, want string, command ...any) {
	t.Helper()
	if got, err := n.Redis().Do(t.Context(), command...).Result(); err != nil || fmt.Sprint(got) != want {
		t.Fatalf("%v: %v, %v; want %q", command[:2], got, err, want)
	}
}
