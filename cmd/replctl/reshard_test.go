package main

import (
	"io"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"

	"repld/internal/operate/admin"
	"repld/internal/reshard/protocol"
)

// scriptedNode is the admin API of a node whose group z has the first slots, and group a the
// others. It answers the requests for each path with the next of its events.
type scriptedNode map[string]chan string

func (n scriptedNode) RoundTrip(r *http.Request) (*http.Response, error) {
	body := `{"groups":[{"group":"a","slots":"100-16383"},{"group":"z","slots":"0-99"}]}`
	if r.URL.Path != admin.PathPlacement {
		select {
		case body = <-n[r.URL.Path]:
		default:
			body = `{"done":true,"code":"usage","error":"unexpected request"}`
		}
	}
	return &http.Response{StatusCode: http.StatusOK, Body: io.NopCloser(strings.NewReader(body))}, nil
}

func scriptedReshardClient(t *testing.T, events map[string][]string) *reshardClient {
	node := scriptedNode{}
	for path, list := range events {
		node[path] = make(chan string, len(list))
		for _, e := range list {
			node[path] <- e
		}
	}
	c, err := newReshardClient(t.Context(), newApp(ioStreams{out: io.Discard, err: io.Discard}), admin.NewClientOver("node", node))
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// A request is repeated over a failover, but an aborted cut-over does not pause the clients again.
func TestReshardRepeatsOnlyOverFailover(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := scriptedReshardClient(t, map[string][]string{"/groups/z" + protocol.Control.Path: {
			`{"done":true,"code":"` + admin.CodeNoActive + `","error":"there is no active"}`,
			`{"message":"the connection closes after this"}`,
			`{"done":true,"code":"` + admin.CodeFailed + `","error":"aborted","reshard":{"phase":"copying"}}`,
		}})
		if _, err := c.control(t.Context(), protocol.ControlRequest{Do: protocol.DoCutOver}); err == nil || err.Error() != "aborted" {
			t.Errorf("cut-over: %v", err)
		}
	})
}

func TestReleaseChecksAllGroupsFirst(t *testing.T) {
	const accepted = `{"done":true,"group":{}}`
	c := scriptedReshardClient(t, map[string][]string{
		"/groups/z" + protocol.Local.Path: {accepted, accepted},
		"/groups/a" + protocol.Local.Path: {`{"done":true,"code":"` + admin.CodeRefused + `","error":"group a is sealed"}`},
	})
	if _, err := c.release(t.Context(), false); exitCodeOf(err) != exitRefused {
		t.Errorf("release: %v", err)
	}
	if _, err := protocol.Local.Call(t.Context(), c.groups[0].Client, protocol.LocalRequest{}, nil); err != nil {
		t.Errorf("group z has received more than the dry run: %v", err)
	}
}

func TestReshardStatusExitCode(t *testing.T) {
	silent := []protocol.GroupState{{Group: "g1", Problem: "timeout"}}
	source := func(m protocol.SourceMark) []protocol.GroupState {
		return []protocol.GroupState{{Group: "g1", Source: &m}}
	}
	for _, tc := range []struct {
		name   string
		report reshardReport
		code   int
	}{
		{"no reshard", reshardReport{}, exitOK},
		{"silent source", reshardReport{Status: protocol.Status{Phase: protocol.Open, Sources: silent}}, exitDegraded},
		{"moved", reshardReport{Groups: source(protocol.SourceMark{Phase: protocol.Moved})}, exitOK},
		{"sealed", reshardReport{Groups: source(protocol.SourceMark{Phase: protocol.Sealed})}, exitDegraded},
		{"in doubt", reshardReport{Groups: source(protocol.SourceMark{Phase: protocol.Attached, Doubt: true})}, exitDegraded},
		{"reopened", reshardReport{Groups: source(protocol.SourceMark{Phase: protocol.Moved, Reopened: true})}, exitDegraded},
	} {
		if code := tc.report.exitCode(); code != tc.code {
			t.Errorf("%s: exit code %d, want %d", tc.name, code, tc.code)
		}
	}
}

// Nobody is told to stop nodes whose other groups were not copied.
func TestReshardNamesOtherGroups(t *testing.T) {
	s := protocol.Status{Phase: protocol.Done, Plan: protocol.Plan{From: protocol.Cluster{Name: "shop", Others: []string{"orders", "cache"}}}}
	for _, text := range []string{planNotes(s)[0], phaseText(s)} {
		if !strings.Contains(text, "not copied") || !strings.Contains(text, "orders, cache") || strings.Contains(text, "delete") {
			t.Error(text)
		}
	}
}

// The operator learns which clients are not served.
func TestReshardNamesOutages(t *testing.T) {
	sharded := protocol.Cluster{ClusterMode: true}
	for want, s := range map[string]protocol.Status{
		"sends its clients":   {Phase: protocol.Open, Plan: protocol.Plan{From: sharded, To: sharded}},
		"refuses its clients": {Phase: protocol.Open, Plan: protocol.Plan{To: sharded}},
		"hear that: g2":       {Phase: protocol.Aborted, Sources: []protocol.GroupState{{Group: "g2", Problem: "timeout"}}},
	} {
		if text := phaseText(s); !strings.Contains(text, want) {
			t.Errorf("%q lacks %q", text, want)
		}
	}
}

// Once the reshard is over, status compares the groups. It must not go on saying which cluster
// serves, or that the old one can go.
func TestReshardStatusAfterRollback(t *testing.T) {
	target := func(id string, phase protocol.Phase) protocol.GroupState {
		return protocol.GroupState{Origin: protocol.Origin{Epoch: 1}, Target: &protocol.TargetMark{ID: id, Phase: phase}}
	}
	none, opened, copying := protocol.GroupState{Origin: protocol.Origin{Epoch: 1}}, target("r", protocol.Open), target("r", protocol.Copying)
	moved := opened
	moved.Source = &protocol.SourceMark{Phase: protocol.Moved}
	for _, tc := range []struct {
		phase         protocol.Phase
		first, second protocol.GroupState
		code          int
		want          string
	}{
		{"", none, none, exitOK, "no reshard"},
		{protocol.Done, opened, opened, exitOK, "is retired"},
		{protocol.Done, moved, moved, exitOK, "moved"},
		{"", none, copying, exitDegraded, "start again"},
		{"", none, opened, exitDegraded, "later point"},
		{protocol.Aborted, target("earlier", protocol.Ended), opened, exitDegraded, "later point"},
		{protocol.Done, opened, none, exitDegraded, "later point"},
		{protocol.Done, opened, copying, exitDegraded, "repeat replctl reshard retire"},
	} {
		report := reshardReport{protocol.Status{ID: "r", Phase: tc.phase}, []protocol.GroupState{tc.first, tc.second}}
		report.noteRollbacks()
		var text strings.Builder
		report.write(&text)
		hasSummary := strings.Contains(text.String(), "reshard r from")
		if report.exitCode() != tc.code || !strings.Contains(text.String(), tc.want) || hasSummary != (tc.want == "is retired") {
			t.Errorf("exit code %d, want %d and %q:\n%s", report.exitCode(), tc.code, tc.want, &text)
		}
	}
}
