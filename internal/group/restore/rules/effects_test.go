package rules

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"

	"repld/internal/operate/admin"
)

func TestLoginsNameEveryChange(t *testing.T) {
	restored := Content{Users: []string{"fired", "rotated", "same"}}
	undone := admin.Changes{Users: map[string]bool{
		"fired": false, "rotated": true, "hired": true, "temporary": false, "adopted": true,
	}}
	got := restored.Logins(undone, nil, ACLFile{Users: []string{"adopted"}, Replicated: []string{"app", "same"}})
	want := admin.LoginChanges{
		Ended: []string{"app", "hired"}, Returned: []string{"fired"}, Reverted: []string{"rotated"},
	}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

// A folder from the day of replctl init must not bring back a password.
func TestOnlyOldACLFilesGiveWayToArchivedUsers(t *testing.T) {
	f := sealedFacts()
	f.AllUsers = true
	f.Content.Users = []string{"app", "overridden"}
	f.Machines[0].ACLFile.Users = []string{"overridden"}
	f.Machines[2].Answer = Answer{ACLFile: ACLFile{Users: []string{"app", "overridden", "report"}}}
	b, err := Decide(*f)
	if got := f.Successor(b).Users; err != nil || !slices.Equal(got, []string{"app"}) {
		t.Errorf("disables %q: %v", got, err)
	}
	f.Machines[2].ACLFile.Unwritable = "read-only"
	if _, err := Decide(*f); !strings.Contains(fmt.Sprint(err), "remove the lines of app from") {
		t.Errorf("with a read-only file: %v", err)
	}
	f.Machines[2].ACLFile.Users = []string{"report"}
	if _, err := Decide(*f); err != nil {
		t.Errorf("after the remedy: %v", err)
	}
}

// R28: a group is not restored to the time when another cluster served its keys.
func TestTargetBeforeReshardIsRefused(t *testing.T) {
	f := sealedFacts()
	f.Content.NoKeys = true
	f.Machines[0].Copies[0].Undone.CopiedFrom = "shop"
	if _, err := Decide(*f); !strings.Contains(fmt.Sprint(err), "--of shop") {
		t.Errorf("got %v", err)
	}
}

// A second restore, to an earlier time, loses what the first has kept and what was written since.
func TestWritesOfTwoHistoriesAreCounted(t *testing.T) {
	f := sealedFacts()
	for _, word := range strings.Fields("other expected named force to-lsn") {
		changes[word](f, &f.Machines[2])
	}
	f.Archived.Writes = 30
	f.Machines[2].Branch = &admin.Branch{Writes: 10}
	f.Machines[2].Copies[0].Undone.Writes = 5
	if b, err := Decide(*f); err != nil || b.Writes != 25 {
		t.Errorf("counts %d writes: %v", b.Writes, err)
	}
}

// R43
func TestRestoreKeepsLaterChangesOfUsers(t *testing.T) {
	archived := admin.Changes{
		Users: map[string]bool{"rotated": true, "removed": true, "unknown": true},
		Rules: map[string]string{"rotated": "on #1", "removed": "on #1", "unknown": "on #1"},
	}
	logged := admin.Changes{
		Users: map[string]bool{"rotated": true, "removed": false, "unknown": true},
		Rules: map[string]string{"rotated": "on #2"}, // release 0.9.0 reports none
	}
	undone := Append(archived, logged)
	kept := KeepUsers(admin.RestoreRequest{}, undone)
	logins := Content{Users: []string{"removed", "rotated", "unknown"}}.Logins(undone, kept, ACLFile{})
	got := fmt.Sprint(kept, logins.Kept, logins.Reverted)
	if got != "map[removed: rotated:on #2] [removed rotated] [unknown]" {
		t.Error(got)
	}
	if kept := KeepUsers(admin.RestoreRequest{FormerUsers: true}, undone); len(kept) > 0 {
		t.Errorf("with --former-users: %v", kept)
	}
}
