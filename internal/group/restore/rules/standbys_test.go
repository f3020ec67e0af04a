package rules

import (
	"strings"
	"testing"

	"repld/internal/operate/admin"
)

func TestRestoreNeedsOneStandbyThatHasNotFailed(t *testing.T) {
	failed := admin.PreparedStandby{Node: "b", Problem: "no space"}
	for _, standbys := range [][]admin.PreparedStandby{
		nil,
		{failed, {Node: "c", From: "node a"}},
		{failed, {Node: "c", Unsupported: true}},
	} {
		if err := CheckStandbys("g", false, standbys); err != nil {
			t.Errorf("%+v: %v", standbys, err)
		}
	}
	err := CheckStandbys("g", false, []admin.PreparedStandby{failed})
	if admin.CodeOf(err) != admin.CodeRefused || !strings.Contains(err.Error(), "--give-up b --alone") {
		t.Errorf("the only standby has failed: %v", err)
	}
}
