package doctor

import (
	"fmt"
	"testing"

	"repld/internal/operate/admin"
)

func TestMergeFindings(t *testing.T) {
	var all []SharedFinding
	for i, group := range []string{"g1", "g2", "g3"} {
		findings := []admin.Finding{
			{Node: "a", Subject: "sync-time", Message: fmt.Sprintf("an fsync takes %d.5 ms", 120+i)},
			{Subject: "no-backup", Message: "group " + group + " has no backup"},
			{Subject: "take-over", Message: fmt.Sprintf("if n%d failed now", min(i, 1))},
			{Subject: "alarm", Message: "group g2 is down"},
		}
		all = MergeFindings(all, group, findings)
	}
	got := ""
	for _, f := range all {
		got += fmt.Sprint(f.Subject, f.Groups)
	}
	if want := "sync-time[g1 g2 g3]no-backup[g1 g2 g3]take-over[g1]alarm[g1 g2 g3]take-over[g2 g3]"; got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}
