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
	for _, tc := range []struct {
		mark    string
		refused bool
	}{
		{`"source":{"phase":"attached"}`, false},
		{`"source":{"phase":"ended","doubt":true}`, false},
		{`"target":{"phase":"ended"}`, false},
		{`"source":{"phase":"attached","doubt":true}`, true},
		{`"source":{"phase":"sealed"}`, true},
		{`"source":{"phase":"retired"}`, true},
		{`"target":{"phase":"copying"}`, true},
	} {
		for _, consent := range []bool{false, true} {
			c := scriptedReshardClient(t, map[string][]string{
				"/groups/z" + protocol.Local.Path: {`{"done":true,"group":{"group":"z"}}`},
				"/groups/a" + protocol.Local.Path: {`{"done":true,"group":{"group":"a",` + tc.mark + `}}`},
			})
			want := exitOK
			if tc.refused && !consent {
				want = exitRefused
			}
			if err := c.checkRelease(t.Context(), protocol.LocalRequest{Release: true, AllowDataLoss: consent}); exitCodeOf(err) != want {
				t.Errorf("%s, consent %t: %v", tc.mark, consent, err)
			}
		}
	}
}
