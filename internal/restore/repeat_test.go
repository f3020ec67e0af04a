package restore

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/internal/operate/admin"
	"repld/internal/operate/config"
)

// R31: whatever has changed since its first run, a repeated command loses the group's new writes
// only with --discard. That always lets it proceed, and another target does not need it.
func TestRepeatedCommandKeepsNewWrites(t *testing.T) {
	targets := []admin.RestoreTarget{
		{}, {Generation: 1}, {ToLSN: 7}, {ToLSN: 7, Epoch: 2}, {ToTime: time.Unix(1, 0)},
	}
	changes := []func(*repetition){
		func(r *repetition) { r.now.From = "file:///offsite/" },
		func(r *repetition) { r.now.Of = "shop" },
		func(r *repetition) { r.now.KeyFile = "key" },
		func(r *repetition) { r.now.Backup = "older" },
		func(r *repetition) { r.grown = true },
		func(r *repetition) { r.serves = true },
		func(r *repetition) { r.ownHistory = true },
		func(r *repetition) { r.discards = true },
	}
	for _, was := range targets {
		for _, now := range targets {
			for subset := range 1 << len(changes) {
				r := repetition{was: was, now: now}
				for i, change := range changes {
					if subset&(1<<i) != 0 {
						change(&r)
					}
				}
				proceeds := was != now || r.discards || (r.ownHistory && !r.serves)
				identical := was == now && subset == 0
				if got := r.judge(); (got == newRestore) != proceeds || (identical && got != alreadyDone) {
					t.Fatalf("%+v: verdict %d", r, got)
				}
			}
		}
	}
}

// groupTransport serves the requests for the group default in process.
type groupTransport struct{ http.Handler }

func (g groupTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	w := httptest.NewRecorder()
	http.StripPrefix(admin.GroupPrefix+"default", g).ServeHTTP(w, r)
	return w.Result(), nil
}

// R43: a restore that has kept the newest users does not count as one with --former-users.
func TestRepetitionWithFormerUsers(t *testing.T) {
	for name, tc := range map[string]struct {
		kept, discard          []string
		former, refused, found bool
	}{
		"without the flag":    {kept: []string{"app"}, found: true},
		"no user has changed": {former: true, found: true},
		"a change was kept":   {kept: []string{"app"}, former: true, refused: true},
		"the remedy":          {kept: []string{"app"}, former: true, discard: []string{"SECOND"}},
	} {
		last := admin.Branch{Node: "a", History: "SECOND", Target: admin.RestoreTarget{ToLSN: 7}}
		last.Logins.Kept = tc.kept
		api := admin.NewServer(admin.Options{})
		find := func(context.Context, admin.InstallRequest, func(admin.Event)) (admin.Branch, error) {
			return last, nil
		}
		admin.InstallRestored.Handle(api, find)
		c := &config.Config{Cluster: "shop", Group: "default"}
		o := Options{Process: c, FS: vfs.NewMem()}
		o.ToLSN, o.FormerUsers, o.Discard = 7, tc.former, tc.discard
		g := runningGroup{job: o.newJob(c), node: admin.NewClientOver("a", groupTransport{api})}
		err := g.findEarlierRun(t.Context())
		namesRemedy := strings.Contains(fmt.Sprint(err), "add --discard SECOND")
		if (err != nil) != tc.refused || namesRemedy != tc.refused || g.committed != tc.found {
			t.Errorf("%s: counts as done: %t, %v", name, g.committed, err)
		}
	}
}
