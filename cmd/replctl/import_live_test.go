package main

import (
	"strings"
	"testing"

	"repld/internal/operate/admin"
)

func TestImportStatusFailsWithProblem(t *testing.T) {
	for _, problem := range []string{"", "live import failed"} {
		var out strings.Builder
		a := &app{format: formatTable}
		a.out = &out
		err := a.emitLiveImport(admin.FollowResult{Linked: true, Problem: problem})
		if (err != nil) != (problem != "") || !strings.Contains(out.String(), problem) {
			t.Errorf("problem %q: got %v and the output %q", problem, err, &out)
		}
	}
}
