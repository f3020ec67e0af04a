package node

import (
	"fmt"
	"slices"
	"testing"

	"repld/internal/group/history"
	"repld/internal/operate/admin"
	"repld/internal/operate/events"
	"repld/test/support/bubble"
)

// kinds counts a node's events by kind.
func (m *testNode) kinds() map[events.Kind]int {
	all, _ := m.events.Since(0, 0)
	n := map[events.Kind]int{}
	for _, e := range all {
		n[e.Kind]++
	}
	return n
}

// On every node, the history lists each epoch's holder, start and reason, and its duration from the
// holder's event journal. Both survive a restart of all nodes.
func TestHistory(t *testing.T) { bubble.Test(t, testHistory) }
func testHistory(t *testing.T) {
	c := startThreeNodes(t, nil)
	c.nodes["a"].mustSet("k1", "k2")
	for _, next := range []string{"b", "c", "b", "a"} {
		c.promote(next)
		c.waitSettled(next)
		c.nodes[next].mustSet("k3")
	}
	check := func() {
		t.Helper()
		for _, name := range c.names {
			var all []admin.Epoch
			until(t, func() (err error) {
				if all, err = admin.EpochHistory.Run(t.Context(), c.nodes[name].group.API(), admin.Scope{}); err != nil {
					return err
				}
				for _, e := range all {
					if e.Source == history.FromLog && e.Millis == 0 {
						return fmt.Errorf("%s: epoch %d of %s took an unknown time: %+v", name, e.Epoch, e.Holder, all)
					}
				}
				return nil
			})
			var holders []string
			for i, e := range all {
				if e.Source != history.FromLog {
					continue // granted, not used
				}
				holders = append(holders, e.Holder)
				if e.Time.IsZero() || e.Start == 0 || e.Reason == "" || e.Records == 0 || i > 0 && e.From.LSN != e.Start-1 {
					t.Errorf("%s: epoch %+v", name, e)
				}
			}
			if want := []string{"a", "b", "c", "b", "a"}; !slices.Equal(holders, want) {
				t.Errorf("%s: holders %v, want %v", name, holders, want)
			}
		}
	}
	check()
	for _, name := range c.names {
		c.stop(name)
	}
	c.start()
	check()
	n := c.nodes["a"].kinds()
	if n[events.Start] != 2 || n[events.Stop] != 1 || n[events.Role] < 4 || n[events.Epoch] < 5 || n[events.Peer] == 0 {
		t.Errorf("events of a: %v", n)
	}
}

// The history names the nodes that did not respond, because their information is missing.
func TestHistoryNamesUnreachableNodes(t *testing.T) { bubble.Test(t, testHistoryNamesUnreachableNodes) }
func testHistoryNamesUnreachableNodes(t *testing.T) {
	c := startThreeNodes(t, nil)
	unheard := func(want ...string) {
		t.Helper()
		until(t, func() error {
			all, err := admin.EpochHistory.Run(t.Context(), c.nodes["a"].api(), admin.Scope{})
			if err != nil || len(all) == 0 || !slices.Equal(all[0].Unreachable, want) {
				return fmt.Errorf("%+v, %v; want %v unheard", all, err, want)
			}
			return nil
		})
	}
	unheard()
	c.stop("c")
	unheard("c")
}
