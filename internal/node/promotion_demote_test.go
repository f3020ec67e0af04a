package node

import (
	"errors"
	"testing"

	"repld/internal/operate/admin"
	"repld/test/support/bubble"
)

// Demoting a standby is refused while another node is active, because reporting "no active" could
// make a script promote a node.
func TestDemoteStandby(t *testing.T) { bubble.Test(t, testDemoteStandby) }
func testDemoteStandby(t *testing.T) {
	c := startThreeNodes(t, nil)
	c.waitSettled("a")
	var fault *admin.Error
	if err := c.nodes["b"].api().Demote(t.Context(), admin.DemoteRequest{}, ignore); !errors.As(err, &fault) || fault.Code != admin.CodeRefused {
		t.Fatalf("with an active: %v, %+v", err, fault)
	}
	if err := c.nodes["a"].api().Demote(t.Context(), admin.DemoteRequest{}, ignore); err != nil {
		t.Fatal(err)
	}
	if err := c.nodes["a"].api().Demote(t.Context(), admin.DemoteRequest{}, ignore); !errors.As(err, &fault) || fault.Code != admin.CodeNoActive {
		t.Fatalf("without: %v, %+v", err, fault)
	}
}
