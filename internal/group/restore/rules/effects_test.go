package rules

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"

	"repld/internal/operate/admin"
	"repld/wal"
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

// R43: the target is LSN 10, at which app has its old password.
func TestRestoreAcrossAGapKeepsUsersOrRefuses(t *testing.T) {
	at := func(lsn wal.LSN) wal.Position { return wal.Position{Epoch: 3, LSN: lsn} }
	rotated, older := map[string]string{"app": "on #new"}, map[string]string{"app": "on #older"}
	for name, c := range map[string]struct {
		start, end wal.LSN
		rows       map[string]string
		uncounted  string  // the archive ends at LSN 20
		newest     wal.LSN // of the rows that the command has recorded
		want       string  // the kept changes, or a part of the refusal
	}{
		"trimmed log":          {start: 15, end: 20, rows: rotated, want: "map[app:on #new]"},
		"no user is left":      {start: 15, end: 20, rows: map[string]string{}, want: "map[app:]"},
		"gap in the archive":   {end: 20, rows: rotated, uncounted: "gap", want: "map[app:on #new]"},
		"node before target":   {end: 5, rows: older, want: "map[]"},
		"whole log of 0.9.0":   {end: 20, uncounted: "gap", want: "map[]"},
		"trimmed log of 0.9.0": {start: 15, end: 20, want: "upgrade or repair that node"},
		"node behind archive":  {end: 12, rows: rotated, uncounted: "gap", want: "once --latest can be"},
		"lost site":            {uncounted: "gap", want: "once --latest can be"},
		"lost site, recorded":  {uncounted: "gap", newest: 20, want: "map[app:on #recorded]"},
		"recorded too early":   {uncounted: "gap", newest: 19, want: "once --latest can be"},
		"node behind record":   {end: 12, rows: older, uncounted: "gap", newest: 20, want: "map[app:on #recorded]"},
		"node after record":    {end: 21, rows: rotated, uncounted: "gap", newest: 20, want: "map[app:on #new]"},
		"0.9.0 at record":      {start: 15, end: 20, newest: 20, want: "map[app:on #recorded]"},
	} {
		f := sealedFacts()
		f.ToLSN, f.Force, f.Uncounted = 10, true, c.uncounted
		f.Seen = map[string]wal.Position{old: at(20)}
		if c.newest > 0 {
			f.Newest = NewestUsers{End: at(c.newest), Rows: map[string]string{"app": "on #recorded"}}
		}
		f.Content = Content{Users: []string{"app"}, UserRows: map[string]string{"app": "on #old"}}
		for _, m := range f.Machines {
			m.Copies[0] = Copy{History: old, HasData: c.end > 0, Start: at(c.start), End: at(c.end), UserRows: c.rows}
		}
		got := fmt.Sprint(f.KeptUsers().Changes)
		if _, err := Decide(*f); err != nil {
			got = err.Error()
		}
		if !strings.Contains(got, c.want) {
			t.Errorf("%s: got %s, want %s", name, got, c.want)
		}
		f.FormerUsers = true
		if _, err := Decide(*f); err != nil || len(f.KeptUsers().Changes) > 0 {
			t.Errorf("%s, with --former-users: %v, %v", name, f.KeptUsers(), err)
		}
	}
}
