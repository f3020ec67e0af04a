package restore

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/internal/group/restore/rules"
	"repld/internal/kv"
	"repld/internal/kv/layout"
	"repld/internal/operate/admin"
	"repld/internal/operate/config"
	"repld/test/support/testlog"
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

// R43: the site is lost, and only a backup has the record that rotates app.
func TestStoppedRestoreBeforeAGapTakesUsersFromTheLatestState(t *testing.T) {
	log, offSite := testlog.New(t, time.Unix(10, 0)), t.TempDir()
	for n, rules := range []string{"on #old", "on #new", "on #new"} {
		log.Add(time.Unix(int64(20+n), 0), func(x *kv.Txn) error { return x.StoreUser("app", rules) })
	}
	backUp(t, log.Archive(offSite, log.Frames...), 3)
	chunks, err := filepath.Glob(filepath.Join(offSite, "shop/default/log/*"))
	must(t, err)
	must(t, os.Remove(chunks[2]))
	c := &config.Config{Cluster: "shop", Node: "a", Group: "default", Data: filepath.Join(t.TempDir(), "data")}
	o := Options{Process: c, FS: vfs.Default, Progress: func(string, float64) {}}
	o.From, o.ToLSN, o.Force = "file://"+offSite, 2, true
	_, err = Stopped(t.Context(), o, OneNode)
	must(t, err)
	record, err := rules.ReadRecord(o.FS, c.Data)
	must(t, err)
	atStart := rules.Facts{
		RestoreRequest: *record.Request, Content: record.Content, Newest: record.Newest, End: log.Frames[1].End(),
	}
	must(t, atStart.CheckKeptUsers(rules.ACLFile{}))
	if kept := atStart.KeptUsers().Changes; kept["app"] != "on #new" || record.Request.Uncounted == "" {
		t.Errorf("keeps %v beside the gap %q", kept, record.Request.Uncounted)
	}

	must(t, os.RemoveAll(filepath.Join(offSite, "shop/default/backups")))
	c.Data = filepath.Join(t.TempDir(), "data")
	if _, err := Stopped(t.Context(), o, OneNode); !strings.Contains(fmt.Sprint(err), "use --former-users") {
		t.Errorf("without the backup: %v", err)
	}
	o.FormerUsers = true
	_, err = Stopped(t.Context(), o, OneNode)
	must(t, err)
}
