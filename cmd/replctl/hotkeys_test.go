package main

import (
	"context"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"repld/internal/operate/admin"
)

func TestHotKeysOfAllGroupsFormOneList(t *testing.T) {
	var text strings.Builder
	writeHotKeys(&text, mergeHotKeys([]*admin.HotKeysResult{
		{Seconds: 5, Accesses: 40, MaxError: 2, Keys: []admin.HotKey{{Name: "warm", Reads: 30}}},
		{Seconds: 5, Accesses: 60, Keys: []admin.HotKey{
			{Group: "g2", Node: "b", Name: "hot", Truncated: true, Reads: 10, Writes: 40},
		}},
	}, 1))
	const want = "accesses to keys in 5 s: 100; a count may be up to 2 too low " +
		"KEY DB READS WRITES SHARE GROUP NODE hot... 0 10 40 50.0 % g2 b"
	if got := strings.Join(strings.Fields(text.String()), " "); got != want {
		t.Error(got)
	}
}

// handlerTransport answers requests without a socket.
type handlerTransport struct{ http.Handler }

func (h handlerTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	w := httptest.NewRecorder()
	h.ServeHTTP(w, r)
	return w.Result(), nil
}

func TestHotKeysExplainMissingCounts(t *testing.T) {
	status := admin.ClusterStatus{Active: "a"}
	api := admin.NewServer(admin.Options{})
	admin.Status.Handle(api, func(context.Context, admin.Scope) (admin.ClusterStatus, error) {
		return status, nil
	})
	c := admin.NewClientOver("a", handlerTransport{api})
	req := admin.HotKeysRequest{Duration: time.Second, Top: 1}
	_, err := countKeys(t.Context(), c, req)
	var printed strings.Builder
	if (&app{err: &printed}).reportError(err); !strings.Contains(printed.String(), "upgrade it") {
		t.Errorf("on an older node: %s", &printed)
	}
	op := admin.HotKeys
	op.RunsOn = admin.ReceivingNode
	op.Handle(api,
		func(context.Context, admin.HotKeysRequest, func(admin.Event)) (admin.HotKeysResult, error) {
			status.Active = "b"
			return admin.HotKeysResult{}, nil
		})
	out, err := countKeys(t.Context(), c, req)
	if out == nil || err == nil || !strings.Contains(err.Error(), "a is no longer the active") {
		t.Errorf("across a switchover: %v, %v", out, err)
	}
	if _, err := countKeys(t.Context(), c, req); err != nil {
		t.Errorf("the repetition: %v", err)
	}
}
