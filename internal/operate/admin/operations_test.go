package admin

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"reflect"
	"slices"
	"strings"
	"testing"
)

// fakePeers records forwarded requests. Each gets one progress event and the result {"node":"x"}.
type fakePeers struct {
	sent []string
}

func (p *fakePeers) Forward(_ context.Context, node, path string, body io.Reader, emit func(Event)) ([]byte, error) {
	text, err := io.ReadAll(body)
	p.sent = append(p.sent, fmt.Sprintf("%s %s %s", node, path, text))
	emit(Event{Message: "working"})
	return []byte(`{"done":true,"compact":{"node":"x"},"promote":{"node":"x"},"salvage":{"node":"x"}}`), err
}

func send(s *Server, method, path, body string) string {
	w := httptest.NewRecorder()
	s.ServeHTTP(w, httptest.NewRequest(method, path, strings.NewReader(body)))
	return fmt.Sprint(w.Code, " ", strings.TrimSpace(w.Body.String()))
}

// wire is what other releases rely on for an operation.
func (op *Op[Req, Res]) wire() string {
	return fmt.Sprintf("%s %s detached=%t", op.Path, op.Field, op.Detached)
}

// check returns a mistake in the declaration that the compiler cannot find.
func (op *Op[Req, Res]) check() error {
	field, named := reflect.TypeFor[Req]().FieldByName("Node")
	switch {
	case op.RunsOn == NamedNode && (!named || field.Type.Kind() != reflect.String):
		return errors.New("an operation for the NamedNode needs a string field Node in its request")
	case (op.Field == "") != (reflect.TypeFor[Res]() == reflect.TypeFor[None]()):
		return errors.New("set Field if and only if there is a result")
	case slices.Contains([]string{"message", "percent", "done", "code", "error"}, op.Field):
		return errors.New("an Event already has the key in Field")
	}
	return nil
}

// The declarations are well formed, and those of released operations have not changed.
func TestDeclarations(t *testing.T) {
	released := []string{
		"/v1/promote promote detached=true", "/v1/demote  detached=true", "/v1/switchover promote detached=true",
		"/v1/pause pause detached=true", "/v1/nodes/add add detached=true", "/v1/nodes/remove remove detached=true",
		"/v1/nodes/address address detached=true", "/v1/upgrade/finalize finalize detached=true",
		"/v1/verify verify detached=false", "/v1/receipt receipt detached=false", "/v1/drill drill detached=false",
		"/v1/hold hold detached=true", "/v1/salvage salvage detached=false", "/v1/backup backup detached=false",
		"/v1/checkpoints checkpoints detached=false", "/v1/reseed reseed detached=true",
		"/v1/usage usage detached=false", "/v1/follow follow detached=true",
	}
	paths := map[string]bool{}
	for _, d := range declarations {
		path := reflect.ValueOf(d).Elem().FieldByName("Path").String()
		if paths[path] {
			t.Errorf("%s is declared twice", path)
		}
		paths[path] = true
		op, ok := d.(interface {
			wire() string
			check() error
		})
		if !ok {
			continue // a query
		}
		if err := op.check(); err != nil {
			t.Errorf("%s: %v", path, err)
		}
		released = slices.DeleteFunc(released, func(wire string) bool { return wire == op.wire() })
	}
	if len(released) > 0 {
		t.Errorf("no longer declared: %q", released)
	}
}

// An operation runs where it is declared to, and each node that it passes audits it.
func TestForwarding(t *testing.T) {
	const here = `200 {"done":true,"compact":{"node":"a","bytes_before":0,"bytes_after":0}}`
	for _, c := range []struct {
		name, path, body string
		holder           string
		sent, answer     string
	}{
		{name: "no name", path: Compact.Path, answer: here},
		{name: "own name", path: Compact.Path, body: `{"node":"a"}`, answer: here},
		{name: "other name", path: Compact.Path, body: `{"node":"b"}`, sent: "b /v1/compact {}",
			answer: `200 {"message":"working"}` + "\n" + `{"done":true,"compact":{"node":"x",`},
		{name: "standby", path: Salvage.Path, body: `{"node":"c","name":"n"}`, holder: "b",
			sent: `b /v1/salvage {"node":"c","name":"n"}`, answer: `200 {"message":"working"}`},
		{name: "no active", path: Salvage.Path,
			answer: `200 {"done":true,"code":"no-active","error":"` + Salvage.NoActive + `; see replctl status","salvage":{`},
		{name: "answer without a result", path: Usage.Path, body: `{"node":"b"}`, sent: "b /v1/usage {}",
			answer: `200 {"message":"working"}` + "\n" + `{"done":true,"code":"failed","error":"node b returned no result"}`},
	} {
		t.Run(c.name, func(t *testing.T) {
			peers, audited := &fakePeers{}, ""
			s := NewServer(Options{
				Node: "a", RemoteHolder: func() string { return c.holder }, Peers: peers,
				Audit: func(_ Caller, verb, _ string) AuditDone { return func(error, ...slog.Attr) { audited += verb } },
			})
			Compact.Handle(s, func(context.Context, CompactRequest, func(Event)) (CompactResult, error) {
				return CompactResult{Node: "a"}, nil
			})
			Salvage.Handle(s, nil) // these two must not run here
			Usage.Handle(s, nil)
			if got := send(s, http.MethodPost, c.path, c.body); !strings.HasPrefix(got, c.answer) {
				t.Errorf("answer %s, want %s", got, c.answer)
			}
			if got := strings.Join(peers.sent, "; "); got != c.sent {
				t.Errorf("forwarded %q, want %q", got, c.sent)
			}
			if "/v1/"+audited != c.path {
				t.Errorf("audited %q", audited)
			}
		})
	}
}

func TestReadOnlyRequestIsNotAudited(t *testing.T) {
	var audited bytes.Buffer
	s := NewServer(Options{
		Active: func() bool { return true },
		Audit: func(_ Caller, _, request string) AuditDone {
			return func(error, ...slog.Attr) { audited.WriteString(request) }
		},
	})
	Follow.Handle(s, func(context.Context, FollowRequest, func(Event)) (FollowResult, error) { return FollowResult{}, nil })
	send(s, http.MethodPost, Follow.Path, `{"do":"status"}`)
	send(s, http.MethodPost, Follow.Path, `{"do":"abort"}`)
	if audited.String() != `{"do":"abort"}` {
		t.Errorf("audited %s", &audited)
	}
}

func TestReportedActionIsAuditedOnce(t *testing.T) {
	var audited []string
	s := NewServer(Options{Audit: func(_ Caller, verb, request string) AuditDone {
		return func(err error, achieved ...slog.Attr) {
			audited = append(audited, fmt.Sprintf("%s %s %v %v", verb, request, err, achieved))
		}
	}})
	HandleActions(s)
	send(s, http.MethodPost, ReportAction.Path, `{"verb":"backup/expire","request":"--keep 1","result":"1 kept"}`)
	send(s, http.MethodPost, ReportAction.Path, `{"verb":"users/export","request":"saved","error":"it exists"}`)
	send(s, http.MethodPost, ReportAction.Path, `{"verb":"purge"}`)
	want := []string{"backup/expire --keep 1 <nil> [result=1 kept]", "users/export saved it exists []"}
	if !slices.Equal(audited, want) {
		t.Errorf("audited %q, want %q", audited, want)
	}
}

// A witness forwards only what is declared so, and explains every refusal.
func TestWitness(t *testing.T) {
	peers := new(fakePeers)
	s := NewServer(Options{
		Node: "w", RemoteHolder: func() string { return "a" }, Peers: peers,
		Witness: &WitnessOptions{Group: "g", DataNodes: func() []string { return []string{"a", "b"} }},
	})
	const notServed = `404 {"code":"usage","error":"node w is a witness and does not serve `
	for _, c := range []struct{ method, path, body, answer string }{
		{"POST", Promote.Path, `{"node":"b"}`, `200 {"message":"working"}`},
		{"POST", Switchover.Path, "", `200 {"message":"working"}`},
		{"POST", Demote.Path, `{"node":"w"}`, `"code":"usage","error":"node w is a witness and holds no data: name the node to demote"}`},
		{"POST", AddNode.Path, "", `200 {"done":true,"code":"refused","error":"node w is a witness of group g, and may not`},
		{"POST", Usage.Path, `{"node":"a"}`, `200 {"done":true,"code":"usage","error":"a witness has no access to keys`},
		{"GET", LogFrames.Path, "", `400 {"code":"usage","error":"node w is a witness and holds no data`},
		{"POST", Reseed.Path, `{"node":"a"}`, notServed},
		{"POST", Backup.Path, "", notServed}, // proxied only from the witness's own socket
		{"GET", PathExport, "", notServed},
	} {
		if got := send(s, c.method, c.path, c.body); !strings.Contains(got, c.answer) {
			t.Errorf("%s: %s, want %s", c.path, got, c.answer)
		}
	}
	if want := []string{"b /v1/promote {}", "a /v1/switchover {}"}; !slices.Equal(peers.sent, want) {
		t.Errorf("forwarded %q, want %q", peers.sent, want)
	}
	if !ProxiedByWitness(Backup.Path) || ProxiedByWitness(Reseed.Path) || ProxiedByWitness(PathExport) {
		t.Error("a witness proxies other operations than declared")
	}
}
