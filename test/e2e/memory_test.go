//go:build e2e

package e2e

import (
	"regexp"
	"strings"
	"testing"

	"repld/test/support/cluster"
	"repld/test/support/cluster/harness"
)

// R29: a write that limits.memory cannot hold is refused, and succeeds once the setting is raised.
func TestMemoryBudget(t *testing.T) {
	t.Parallel()
	c := cluster.Processes(t, cluster.Spec{Nodes: cluster.Hot("a"), Web: true})
	a := c.Node("a")
	writeWith := func(memory string) error {
		a.Stop()
		cluster.Must(t, a.Configure(harness.Settings{"limits.memory": memory}))
		cluster.Must(t, a.Node.Start(t.Context()))
		cluster.Until(t, harness.RecoveryLimit, func() error { return a.Redis().Set(t.Context(), "small", 1, 0).Err() })
		return a.Redis().HSet(t.Context(), "large", "field", strings.Repeat("x", 8<<20)).Err()
	}
	if err := writeWith("128MiB"); err == nil || !regexp.MustCompile("^OOM .*raise limits.memory").MatchString(err.Error()) {
		t.Fatalf("got %v", err)
	}
	_, metrics := httpGet(t, a, "/metrics")
	_, page := httpGet(t, a, "/")
	for want, text := range map[string]string{
		`repld_memory_refusals_total\S* 1\n`:               metrics,
		`repld_memory_part_bytes\S*part="caches"\S* [1-9]`: metrics,
		`go_gc_gomemlimit_bytes\S* [0-9.]+e\+07`:           metrics,
		`"Budget">128.0 MiB`:                               page,
		`mem_budget:134217728`:                             a.Redis().Info(t.Context(), "memory").Val(),
	} {
		if !regexp.MustCompile(want).MatchString(text) {
			t.Errorf("no match for %s in:\n%s", want, text)
		}
	}
	cluster.Must(t, writeWith("512MiB"))
}
