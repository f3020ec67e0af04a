//go:build e2e

package connections

import (
	"slices"
	"strings"
	"testing"

	"repld/test/support/difftest"
	"repld/test/support/testenv"
)

// TestConnections runs every check over every kind of connection (R25).
func TestConnections(t *testing.T) {
	for _, k := range kinds {
		t.Run(k.name, func(t *testing.T) {
			if k.long {
				testenv.Long(t)
			}
			t.Parallel()
			d := deploy(t, k)
			d.check(t, "replies", func(t *testing.T) { difftest.Run(t, d.dial, d.redis, d.options(1500)) })
			d.check(t, "blocking", func(t *testing.T) { difftest.RunBlocking(t, d.dial, d.redis, d.options(500)) })
			d.check(t, "pubsub", func(t *testing.T) { difftest.RunPubSub(t, d.dial, d.redis, d.options(500)) })
			d.check(t, "events", func(t *testing.T) { difftest.RunEvents(t, d.dial, d.redis, d.options(600)) })
			t.Run("leaving", d.checkLeaving)
			t.Run("scenarios", d.checkScenarios)
			t.Run("switchover", d.checkSwitchover)
			d.active.Verify()
		})
	}
}

// options returns the options of a run of random commands. Each kind has a seed of its own.
func (d *deployment) options(commands int) difftest.Options {
	return difftest.Options{
		Seed: 1 + uint64(slices.Index(kinds, d.kind)), Commands: testenv.Size(commands/2, commands),
		Time: patience, Executor: d.dialActive, Omit: d.differs, NoAdmin: d.agent,
	}
}

// differs reports whether the reply to a generated command may differ for this kind.
func (k kind) differs(args []string) bool {
	if k.agent && k.differsOnAgent(args) {
		return true
	}
	switch strings.ToLower(args[0]) {
	case "hello", "auth", "readonly", "readwrite": // if they fall inside MULTI
		return k.mayForward()
	case "client":
		return k.mayForward() && len(args) > 1 && strings.EqualFold(args[1], "reply")
	case "watch":
		// Redis stops queueing once a watched key has changed, and so misses a later CROSSSLOT.
		return k.clusterMode
	case "role":
		return k.standby && k.listener == socket
	case "cluster", "sort", "sort_ro":
		// The nodes differ, and so does which of several errors a SORT with patterns reports.
		// TestClusterEqualsRedis in internal/redis/server compares both.
		return k.clusterMode
	}
	return false
}

// checkSwitchover compares random commands and scenarios with switchovers between their steps.
// Where connections do not survive that, it compares the contents on the next active.
func (d *deployment) checkSwitchover(t *testing.T) {
	d.check(t, "replies", func(t *testing.T) {
		o := d.options(300)
		o.BeforeContents = d.switchover
		if d.survivesSwitchover() {
			o.BetweenSteps = d.switchover
			o.Omit = func(args []string) bool {
				return d.differs(args) || strings.EqualFold(args[0], "watch") || strings.EqualFold(args[0], "role")
			}
		}
		difftest.Run(t, d.dial, d.redis, o)
	})
	if d.survivesSwitchover() {
		t.Run("waiting", d.checkWaitingOverSwitchover)
		d.check(t, "state", func(t *testing.T) { d.play(t, stateOverSwitchover) })
	}
}
