//go:build e2e

package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"repld/test/support/cluster"
)

// TestNoActiveRaisesAlarm kills the active while no node takes over. The on_alarm hook must run,
// and repld_alarms must rise on each remaining node.
func TestNoActiveRaisesAlarm(t *testing.T) {
	t.Parallel()
	paged := filepath.Join(t.TempDir(), "paged")
	c := cluster.Processes(t, cluster.Spec{Nodes: cluster.Hot("a", "b", "c"), K: 1, Web: true, ExtraConfig: func(*cluster.Node) string {
		return fmt.Sprintf("hooks: {timeout: 1m, on_alarm: [/bin/sh, -c, 'cat >>%s']}\n", paged)
	}})
	a := c.Node("a")
	a.MustPromote()
	a.WaitSync(1)
	counted := func(alarms string) func() error {
		want := regexp.MustCompile(`(?m)^repld_alarms\{.*\} (` + alarms + `)$`)
		return func() error {
			for _, n := range c.Others("a") {
				if _, metrics := httpGet(t, n, "/metrics"); !want.MatchString(metrics) {
					return fmt.Errorf("%s has no metric %s", n.Name, want)
				}
			}
			return nil
		}
	}
	cluster.Until(t, time.Minute, counted("0"))
	if err := os.WriteFile(paged, nil, 0o600); err != nil { // there was no active at startup either
		t.Fatal(err)
	}
	a.Kill()
	cluster.Until(t, time.Minute, counted("[2-9]")) // no active, and a is unreachable
	cluster.Until(t, time.Minute, func() error {
		told, err := os.ReadFile(paged)
		for event := range strings.SplitSeq(string(told), `{"hook":`) {
			if strings.Contains(event, `"kind":"alarm"`) && strings.Contains(event, `"no-active"`) {
				return nil
			}
		}
		return fmt.Errorf("on_alarm was told %q, %v", told, err)
	})
}
