//go:build e2e

package e2e

import (
	"fmt"
	"testing"
	"time"

	"repld/test/support/cluster"
)

// TestFunctionLibrariesReplicate checks that a function library is available on a standby that
// serves reads, on the next active, and after a full restart.
func TestFunctionLibrariesReplicate(t *testing.T) {
	t.Parallel()
	c := cluster.InProcess(t, cluster.Spec{Nodes: cluster.Hot("a", "b"), K: 1, StandbyReads: true})
	a, b := c.Node("a"), c.Node("b")
	a.MustPromote()
	const source = "#!lua name=counters\n" +
		"redis.register_function('add', function(keys, args) return redis.call('incrby', keys[1], args[1]) end)\n" +
		"redis.register_function{function_name='now', callback=function(keys) return redis.call('get', keys[1]) end, flags={'no-writes'}}"
	if err := a.Redis().FunctionLoad(t.Context(), source).Err(); err != nil {
		t.Fatal(err)
	}
	total := int64(0)
	check := func(active, standby *cluster.Node) {
		t.Helper()
		total += 5
		if v, err := active.Redis().FCall(t.Context(), "add", []string{"n"}, 5).Int64(); err != nil || v != total {
			t.Fatalf("%s: %d, %v; want %d", active.Name, v, err, total)
		}
		cluster.Until(t, 20*time.Second, func() error {
			v, err := standby.Redis().FCallRO(t.Context(), "now", []string{"n"}).Int64()
			if err == nil && v != total {
				err = fmt.Errorf("%s: %d, want %d", standby.Name, v, total)
			}
			return err
		})
	}
	check(a, b)
	b.MustPromote()
	check(b, a)
	a.Stop()
	b.Stop()
	a.Start()
	b.Start()
	a.MustPromote()
	check(a, b)
	a.Verify()
}
