package node

import (
	"fmt"
	"strings"
	"testing"

	"repld/internal/kv"
	"repld/internal/sharding"
	"repld/test/support/bubble"
)

// A member without configured slots refuses clients once a slot record arrives, although an earlier
// check has passed. The test is here because a Guard needs a running group.
func TestSlotGuard(t *testing.T) {
	requireNoError(t, (*sharding.Guard)(nil).Check())
	const record = `{"version":1,"space":"s","group":"g1"}`
	for name, x := range map[string]struct{ writer, record, want string }{
		"same epoch":     {"a", record, "of group g1"},
		"later epoch":    {"b", record, "of group g1"},
		"unknown format": {"a", `{"version":2}`, "version 2"},
	} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				c := startThreeNodes(t, func(string, *Options) {})
				guard := &sharding.Guard{Group: c.nodes["c"].group}
				requireNoError(t, guard.Check())
				if x.writer != "a" {
					c.nodes["a"].mustSet("key") // lets the guard skip the rest of this epoch
					c.waitSettled("a")
					requireNoError(t, guard.Check())
					requireNoError(t, c.nodes["a"].write(func(txn *kv.Txn) error {
						_, err := txn.Delete([]byte("key")) // only an empty group claims slots
						return err
					}))
					c.stop("a")
					c.promote(x.writer)
				}
				until(t, func() error {
					return c.nodes[x.writer].write(func(txn *kv.Txn) error { return txn.StoreSetting("slots", x.record) })
				})
				refuses := func() error {
					if got := fmt.Sprint(guard.Check()); !strings.Contains(got, x.want) {
						return fmt.Errorf("got %q, want %q", got, x.want)
					}
					return nil
				}
				until(t, refuses)
				requireNoError(t, refuses())
			})
		})
	}
}
