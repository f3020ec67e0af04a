package node

import (
	"errors"
	"testing"

	"repld/internal/operate/admin"
	"repld/test/support/bubble"
)

// A point-in-time promotion with an invalid target does not put the standby on hold.
func TestInvalidRecoveryTarget(t *testing.T) { bubble.Test(t, testInvalidRecoveryTarget) }
func testInvalidRecoveryTarget(t *testing.T) {
	c := startThreeNodes(t, nil)
	b := c.nodes["b"]
	for _, before := range []string{"FROB x", "DEL", "CLEAR x"} {
		_, err := b.promote(admin.PromoteRequest{Before: before, AcceptCut: true})
		var usage *admin.Error
		if !errors.As(err, &usage) || usage.Code != admin.CodeUsage {
			t.Errorf("%q: %v", before, err)
		}
	}
	if h := b.group.Hold.Info(); h != nil {
		t.Errorf("b is held: %+v", h)
	}
	c.nodes["a"].mustSet("on")
	c.waitSettled("a")
}
