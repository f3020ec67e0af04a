//go:build integration

package node

import (
	"fmt"
	"slices"
	"testing"

	"repld/internal/operate/events"
	"repld/test/support/bubble"
)

// If the active is dead and no node takes over, some node raises the alarm and later clears it, and
// none does so twice. alarms.TestClusterMonitor checks that only one of the connected nodes does.
func TestNoActiveRaisesAlarm(t *testing.T) { bubble.Test(t, testNoActiveRaisesAlarm) }
func testNoActiveRaisesAlarm(t *testing.T) {
	c := startThreeNodes(t, nil)
	c.stop("a")
	told := func(kind events.Kind, alarm string) (by []string) {
		for name, m := range c.nodes {
			all, _ := m.events.Since(0, 0)
			for _, e := range all {
				if e.Kind == kind && e.AttrText("alarm") == alarm {
					by = append(by, name)
				}
			}
		}
		return by
	}
	for _, alarm := range []string{"no-active", "no-answer a"} {
		until(t, func() error {
			if told(events.Alarm, alarm) == nil || c.nodes["b"].group.Alarms.Count() < 2 || c.nodes["c"].group.Alarms.Count() < 2 {
				return fmt.Errorf("%s was told by %v: %s", alarm, told(events.Alarm, alarm), c)
			}
			return nil
		})
	}
	c.promote("b")
	c.start("a")
	for _, alarm := range []string{"no-active", "no-answer a"} {
		until(t, func() error {
			if told(events.Cleared, alarm) == nil {
				return fmt.Errorf("the end of %s was not told", alarm)
			}
			return nil
		})
		by := told(events.Alarm, alarm)
		if slices.Sort(by); len(slices.Compact(slices.Clone(by))) != len(by) {
			t.Errorf("%s was told by %v", alarm, by)
		}
	}
}
