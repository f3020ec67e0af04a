//go:build integration

package node

import (
	"context"
	"net"
	"net/http"
	"path/filepath"
	"testing"

	"repld/internal/operate/admin"
	"repld/internal/operate/events"
)

// A mutating request is audited with the caller's kernel-reported identity, both on the receiving
// node and on the node that it is forwarded to. Read-only requests are not audited.
// Security: SEC18.
func TestAudit(t *testing.T) {
	realClocks(t)
	c := startThreeNodes(t, nil)
	path := filepath.Join(t.TempDir(), "adm")
	l, err := net.Listen("unix", path)
	if err != nil {
		t.Fatal(err)
	}
	s := &http.Server{Handler: c.nodes["c"].AdminHandler(), ConnContext: admin.WithCaller}
	done := make(chan struct{})
	go func() {
		defer close(done)
		_ = s.Serve(l)
	}()
	defer func() {
		_ = s.Close()
		<-done
	}()
	client := admin.NewClient(path)
	defer client.Close()
	if _, err := client.Status(t.Context(), true); err != nil {
		t.Fatal(err)
	}
	until(t, func() error {
		_, err := admin.Promote.Call(t.Context(), client, admin.PromoteRequest{Node: "b", Reason: "drill"}, nil)
		return err
	})
	audits := func(name string) (out []events.Event) {
		all, _ := c.nodes[name].events.Since(0, 0)
		for _, e := range all {
			if e.Kind == events.Audit && e.AttrText("ok") == "true" {
				out = append(out, e)
			}
		}
		return out
	}
	for name, who := range map[string]string{"c": "uid ", "b": "node c for uid "} {
		all := audits(name)
		if len(all) != 1 {
			t.Fatalf("%s: %d audit lines: %+v", name, len(all), all)
		}
		if e := all[0]; e.AttrText("verb") != "promote" || len(e.AttrText("who")) <= len(who) || e.AttrText("who")[:len(who)] != who || e.AttrText("old_epoch") != "1" {
			t.Errorf("%s: %+v", name, e)
		}
	}
	if got := audits("b")[0].AttrText("new_epoch"); got != "2" {
		t.Errorf("new epoch %s", got)
	}
	n := 0
	err = client.Events(t.Context(), admin.EventsRequest{}, func(events.Event) error { n++; return nil })
	if all, _ := c.nodes["c"].events.Since(0, 0); err != nil || n == 0 || n > len(all) {
		t.Errorf("%d events over the socket, %v", n, err)
	}
}

// replctl events --follow returns the existing events, and then new ones until the client
// disconnects.
func TestEventsAreFollowed(t *testing.T) {
	realClocks(t)
	c := newCluster(t, 0, nil, "a")
	c.start()
	path := filepath.Join(t.TempDir(), "adm")
	l, err := net.Listen("unix", path)
	if err != nil {
		t.Fatal(err)
	}
	s := &http.Server{Handler: c.nodes["a"].AdminHandler()}
	done := make(chan struct{})
	go func() {
		defer close(done)
		_ = s.Serve(l)
	}()
	defer func() {
		_ = s.Close()
		<-done
	}()
	client := admin.NewClient(path)
	defer client.Close()
	ctx, leave := context.WithCancel(t.Context())
	defer leave()
	told := make(chan events.Event, 1000)
	ended := make(chan error, 1)
	go func() {
		ended <- client.Events(ctx, admin.EventsRequest{Follow: true}, func(e events.Event) error { told <- e; return nil })
	}()
	last := uint64(0)
	next := func(what string) {
		t.Helper()
		for {
			e := mustReceive(t, told, "the event "+what)
			if e.Seq <= last {
				t.Fatalf("event %d after %d", e.Seq, last)
			}
			last = e.Seq
			if e.Msg == what {
				return
			}
		}
	}
	next("node opened")
	for _, what := range []string{"first", "second"} {
		c.nodes["a"].events.Record(events.Repair, what)
		next(what)
	}
	leave()
	if err := mustReceive(t, ended, "the end"); err != nil {
		t.Error(err)
	}
}
