package kube

import (
	"testing"

	"repld/internal/operate/admin"
)

func TestUpdateOverridesOnlyTheObjectionToFiles(t *testing.T) {
	for i, g := range []admin.GroupStopCheck{
		{InvalidFiles: "files", Why: []string{"files"}},
		{InvalidFiles: "files", Why: []string{"quorum", "files"}},
		{InvalidFiles: "files", Why: []string{"files"}, NeedsSwitchover: true},
		{Why: []string{"quorum"}},
		{},
	} {
		if got := objectsOnlyToFiles(admin.NewStopCheck("a", []admin.GroupStopCheck{g})); got != (i == 0) {
			t.Errorf("%+v: %v", g, got)
		}
	}
}
