//go:build integration

package node

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/internal/operate/admin"
	"repld/internal/operate/settings"
	"repld/test/support/bubble"
)

// The last survivor removes the lost voters and adds a node, and accepts writes after each step.
func TestSurvivorChangesMembership(t *testing.T) { bubble.Test(t, testSurvivorChangesMembership) }
func testSurvivorChangesMembership(t *testing.T) {
	c := newCluster(t, 1, func(_ string, o *Options) {
		onRaft(o)
		withAutoFailover(o)
		o.Sync.Policy = settings.PolicyShrink
	}, "a", "b", "c")
	c.start()
	active := c.waitElected(0)
	c.nodes[active].mustSet("before")
	c.waitSettled(active)
	name := c.others(active)[0]
	survivor, lost := c.nodes[name], c.others(name)
	c.network.partition()
	for _, n := range lost {
		c.stop(n)
	}
	c.network.heal()
	until(t, func() error {
		if len(survivor.group.Voter.Suspects()) < len(lost) {
			return fmt.Errorf("%s does not suspect both of %v", name, lost)
		}
		_, err := survivor.promote(admin.PromoteRequest{Sync: new(0), AllowDataLoss: true})
		return err
	})
	remove := func(node string) {
		t.Helper()
		if _, err := survivor.remove(node, true); err != nil {
			t.Fatalf("remove %s: %v", node, err)
		}
		survivor.mustSet("without " + node)
	}
	remove(lost[0])
	c.disks[lost[0]] = vfs.NewMem()
	c.start(lost[0])
	if _, err := survivor.add(lost[0]); err != nil {
		t.Fatalf("add %s: %v", lost[0], err)
	}
	remove(lost[1])
	if got, want := survivor.group.Members.Get().Voters, c.others(lost[1]); !slices.Equal(got, want) {
		t.Errorf("the voters are %v, want %v", got, want)
	}
}

// A waiting node add fails with the cause if the addition is withdrawn.
func TestAddEndsWhenWithdrawn(t *testing.T) { bubble.Test(t, testAddEndsWhenWithdrawn) }
func testAddEndsWhenWithdrawn(t *testing.T) {
	_, a := withWitness(t, nil, "a", "b")
	result := make(chan error, 1)
	go func() {
		_, err := admin.AddNode.Run(t.Context(), a.group.API(), admin.AddNodeRequest{Node: "d", Addrs: []string{"d:1"}}, ignore)
		result <- err
	}()
	until(t, func() error {
		_, err := a.remove("d", false)
		return err
	})
	if err := mustReceive(t, result, "the end of node add"); err == nil || !strings.Contains(err.Error(), "superseded") {
		t.Errorf("node add: %v", err)
	}
}
