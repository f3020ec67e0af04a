package restore

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/internal/group/restore/rules"
	"repld/internal/kv/layout"
	"repld/internal/operate/admin"
	"repld/internal/operate/config"
	"repld/wal"
)

func TestUsersOfAnotherClusterNeedConsent(t *testing.T) {
	for name, tc := range map[string]struct {
		of                     string
		removes, keep, refused bool
	}{
		"another cluster":     {of: "shop", removes: true, refused: true},
		"--keep-users":        {of: "shop", removes: true, keep: true},
		"own archive":         {removes: true},
		"older configuration": {of: "shop"},
	} {
		c := &config.Config{Cluster: "staging", Client: config.Client{RemoveCopied: tc.removes}}
		o := Options{Process: c, FS: vfs.NewMem()}
		o.Of = tc.of
		o.KeepUsers = tc.keep
		must(t, o.newJob(c).checkCopiedUsers(nil))
		if err := o.newJob(c).checkCopiedUsers([]string{"app"}); (err != nil) != tc.refused {
			t.Errorf("%s: %v", name, err)
		} else if tc.refused && !strings.Contains(err.Error(), "stop all nodes of staging") {
			t.Errorf("%s: no steps for a refresh: %v", name, err)
		}
	}
}

func TestOverriddenLinesAreNotListedAsLogins(t *testing.T) {
	path := filepath.Join(t.TempDir(), "users.acl")
	must(t, os.WriteFile(path, []byte("user app on\nuser default on\nuser operator on\nuser report on\n"), 0o600))
	content := rules.Content{}.With(layout.UserChanges{layout.OverridesUser: "off ~operator ~report"})
	var r stoppedRun
	must(t, r.listUsers(path, admin.LoginChanges{}, content))
	if want := []string{"app", "default", "operator"}; !slices.Equal(r.out.FileUsers, want) {
		t.Errorf("got %q, want %q", r.out.FileUsers, want)
	}
}

// A removal in another cluster would lock out this one's user of the same name.
func TestRemovedFileUserCountsAsCopied(t *testing.T) {
	rows := map[string]string{"billing": "on", layout.OverridesUser: "off &billing &session ~report"}
	if got := affectedUsers(rows); !slices.Equal(got, []string{"billing", "report"}) {
		t.Errorf("got %q", got)
	}
}

// R43: the later changes of users are in the newest generation, however the source is named.
func TestLaterGenerationIsFoundUnderAnyURL(t *testing.T) {
	offSite, log := t.TempDir(), eightRecords(t)
	first := log.Archive(offSite, log.Frames...)
	must(t, first.ClaimForHistory(t.Context(), "FIRST"))
	_, err := first.BeginGeneration(t.Context(), "SECOND")
	must(t, err)
	c := &config.Config{Cluster: "shop", Group: "default"}
	o := Options{Process: c, FS: vfs.NewMem()}
	o.From, o.Generation = "file://"+offSite, 1
	j := o.newJob(c)
	j.copy.Archive = first
	if newest, err := j.openLaterGeneration(t.Context()); err != nil || newest == nil || newest.Generation() != 2 {
		t.Errorf("got %v, %v", newest, err)
	}
}

// R43: an off-site copy may end before changes of users that the group's own archive has.
func TestOwnArchiveContinuesAnOlderCopy(t *testing.T) {
	offSite, log := t.TempDir(), eightRecords(t)
	for history, want := range map[string]wal.LSN{"FIRST": 8, "ANOTHER": 5} {
		c := &config.Config{Cluster: "shop", Group: "default"}
		o := Options{Process: c, FS: vfs.NewMem()}
		o.From = "file://" + offSite
		j := o.newJob(c)
		j.copy.Archive = log.Archive(offSite, log.Frames[:5]...)
		j.own = log.Archive(t.TempDir(), log.Frames...)
		req := &admin.RestoreRequest{ToLSN: 3, Source: []string{"FIRST"}, Expected: []string{history}}
		j.record.Request = req
		target := log.Frames[2].End()
		must(t, j.countUndone(t.Context(), wal.Report{Start: target, End: target}))
		if got := req.Archived; got.End.LSN != want || got.Writes != uint64(want-3) {
			t.Errorf("beside the history %s: %+v", history, got)
		}
	}
}
