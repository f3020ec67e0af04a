//go:build integration

package admin_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"repld/internal/operate/admin"
	"repld/wal"
)

// fakeHandler returns the responses that the test configures.
type fakeHandler struct {
	promote  func(req admin.PromoteRequest, emit func(admin.Event)) (admin.PromoteResult, error)
	verify   admin.VerifyResult
	ready    error
	from, to wal.LSN
	local    bool
	demoted  admin.DemoteRequest
}

// server returns the admin API of an active named node.
func (f *fakeHandler) server(node string) *admin.Server {
	s := admin.NewServer(admin.Options{Node: node, Active: func() bool { return true }})
	admin.Status.Handle(s, func(_ context.Context, of admin.Scope) (admin.ClusterStatus, error) {
		f.local = of.Local
		own := admin.NodeStatus{Node: "a", Durable: wal.Position{Epoch: 1, LSN: 7, Hash: 0xfedcba9876543210}}
		return admin.ClusterStatus{Cluster: "shop", ReportedBy: "a", Nodes: []admin.NodeStatus{own}}, nil
	})
	admin.Promote.Handle(s, func(_ context.Context, req admin.PromoteRequest, emit func(admin.Event)) (admin.PromoteResult, error) {
		return f.promote(req, emit)
	})
	admin.Demote.Handle(s, func(_ context.Context, req admin.DemoteRequest, _ func(admin.Event)) (admin.None, error) {
		f.demoted = req
		return admin.None{}, nil
	})
	admin.Switchover.Handle(s, func(context.Context, admin.SwitchoverRequest, func(admin.Event)) (admin.PromoteResult, error) {
		return admin.PromoteResult{}, &admin.Error{Code: admin.CodeNoActive, Message: "no active"}
	})
	admin.Verify.Handle(s, func(context.Context, admin.VerifyRequest, func(admin.Event)) (admin.VerifyResult, error) {
		return f.verify, nil
	})
	admin.DivergedSuffixes.Handle(s, func(context.Context, admin.None) ([]admin.DivergedSuffix, error) { return nil, nil })
	admin.LogFrames.Handle(s, func(_ context.Context, r admin.LogRange) ([]admin.LogFrame, error) {
		f.from, f.to = r.From, r.To
		return []admin.LogFrame{{First: r.From, Last: r.To}}, nil
	})
	admin.HandleReady(s, func() error { return f.ready })
	return s
}

// serve starts h on a unix socket and returns its path.
func serve(t *testing.T, h http.Handler) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "admin.sock")
	l, err := admin.Listen(path, 0o600)
	if err != nil {
		t.Fatal(err)
	}
	s := &http.Server{Handler: h}
	done := make(chan struct{})
	go func() { defer close(done); _ = s.Serve(l) }()
	t.Cleanup(func() { s.Close(); <-done })
	return path
}

func client(t *testing.T, f *fakeHandler) *admin.Client {
	t.Helper()
	c := admin.NewClient(serve(t, f.server("b")))
	t.Cleanup(c.Close)
	return c
}

func TestQueries(t *testing.T) {
	f := &fakeHandler{}
	c := client(t, f)
	st, err := c.Status(t.Context(), true)
	if err != nil || st.Cluster != "shop" || !f.local || st.Nodes[0].Durable.Hash != 0xfedcba9876543210 {
		t.Fatalf("status: %+v, local %v, %v", st, f.local, err)
	}
	if out, err := admin.LogFrames.Call(t.Context(), c, admin.LogRange{From: 3, To: 9}); err != nil || len(out) != 1 || f.from != 3 || f.to != 9 {
		t.Fatalf("log: %+v %v", out, err)
	}
	if out, err := admin.DivergedSuffixes.Call(t.Context(), c, admin.None{}); err != nil || len(out) != 0 {
		t.Fatalf("diverged: %+v %v", out, err)
	}
	if err := c.Ready(t.Context()); err != nil {
		t.Fatalf("ready: %v", err)
	}
	f.ready = errors.New("still replaying")
	var fault *admin.Error
	if err := c.Ready(t.Context()); !errors.As(err, &fault) || fault.Code != admin.CodeDegraded || fault.Message != "still replaying" {
		t.Fatalf("not ready: %v", err)
	}
}

// A refusal carries its code and its reasons (R5), and progress arrives before it.
func TestPromoteRefused(t *testing.T) {
	f := &fakeHandler{promote: func(req admin.PromoteRequest, emit func(admin.Event)) (admin.PromoteResult, error) {
		emit(admin.Event{Message: "asking peers"})
		return admin.PromoteResult{Node: req.Node, Reasons: []string{"c does not answer"}}, &admin.Error{Code: admin.CodeRefused, Message: "not enough answers"}
	}}
	c := client(t, f)
	var lines []string
	out, err := admin.Promote.Call(t.Context(), c, admin.PromoteRequest{Node: "b"}, func(e admin.Event) { lines = append(lines, e.Message) })
	var fault *admin.Error
	if !errors.As(err, &fault) || fault.Code != admin.CodeRefused {
		t.Fatalf("error %v, want code refused", err)
	}
	if out.Node != "b" || len(out.Reasons) != 1 || len(lines) != 1 || lines[0] != "asking peers" {
		t.Fatalf("result %+v, lines %q", out, lines)
	}
}

func TestReasonAndRemedyReachTheClient(t *testing.T) {
	sent := &admin.Error{Code: admin.CodeRefused, Message: "b is held; release it", Reason: "held", Remedy: "release it"}
	c := client(t, &fakeHandler{promote: func(admin.PromoteRequest, func(admin.Event)) (admin.PromoteResult, error) {
		return admin.PromoteResult{}, fmt.Errorf("group g: %w", sent)
	}})
	out, err := admin.Promote.Call(t.Context(), c, admin.PromoteRequest{}, nil)
	want := []admin.Refusal{{Reason: "held", Fact: "group g: b is held", Remedy: "release it"}}
	if got := admin.RefusalsOf(out, err); !slices.Equal(got, want) {
		t.Errorf("refusals %+v, want %+v", got, want)
	}
	_, err = admin.ChangeFailback.Call(t.Context(), c, admin.FailbackRequest{}, nil)
	if e, ok := errors.AsType[*admin.Error](err); !ok || e.Reason != admin.ReasonUnknownPath {
		t.Errorf("a path without a handler: %#v", err)
	}
}

// If the node dies before it reports the outcome, the client must not report success (R13).
func TestStreamEndsEarly(t *testing.T) {
	h := http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		io.WriteString(w, `{"message":"asking peers"}`+"\n")
	})
	c := admin.NewClient(serve(t, h))
	defer c.Close()
	_, err := admin.Promote.Call(t.Context(), c, admin.PromoteRequest{}, nil)
	var fault *admin.Error
	if !errors.As(err, &fault) || fault.Code != admin.CodeFailed || !strings.Contains(fault.Message, "before the node reported") {
		t.Fatalf("error %v", err)
	}
}

// A node that resumes after a freeze does not execute a queued request whose client has
// disconnected, because another node may have been promoted since.
func TestRequestFromDisconnectedClient(t *testing.T) {
	orders := make(chan string, 2)
	f := &fakeHandler{promote: func(req admin.PromoteRequest, _ func(admin.Event)) (admin.PromoteResult, error) {
		orders <- req.Reason
		return admin.PromoteResult{}, nil
	}}
	path := filepath.Join(t.TempDir(), "admin.sock")
	l, err := admin.Listen(path, 0o600)
	if err != nil {
		t.Fatal(err)
	}
	conn, err := net.Dial("unix", path)
	if err != nil {
		t.Fatal(err)
	}
	body := `{"reason":"old"}`
	_, err = fmt.Fprintf(conn, "POST %s HTTP/1.1\r\nHost: a\r\nContent-Length: %d\r\n\r\n%s", admin.Promote.Path, len(body), body)
	if err = errors.Join(err, conn.Close()); err != nil {
		t.Fatal(err)
	}
	s := &http.Server{Handler: f.server("b")} // the node wakes up
	done := make(chan struct{})
	go func() { defer close(done); _ = s.Serve(l) }()
	t.Cleanup(func() { s.Close(); <-done })
	c := admin.NewClient(path)
	defer c.Close()
	if _, err := admin.Promote.Call(t.Context(), c, admin.PromoteRequest{Reason: "new"}, nil); err != nil {
		t.Fatal(err)
	}
	if err := s.Shutdown(t.Context()); err != nil { // both were answered
		t.Fatal(err)
	}
	if got := <-orders; got != "new" || len(orders) > 0 {
		t.Fatalf("carried out: %q and %d more", got, len(orders))
	}
}

func TestOtherOperations(t *testing.T) {
	f := &fakeHandler{verify: admin.VerifyResult{OK: true}}
	c := client(t, f)
	if _, err := admin.Demote.Call(t.Context(), c, admin.DemoteRequest{Node: "b", Reason: "test"}, nil); err != nil || f.demoted.Reason != "test" {
		t.Fatalf("demote: %+v %v", f.demoted, err)
	}
	if out, err := admin.Verify.Call(t.Context(), c, admin.VerifyRequest{}, nil); err != nil || !out.OK {
		t.Fatalf("verify: %+v %v", out, err)
	}
	var fault *admin.Error
	if _, err := admin.Switchover.Call(t.Context(), c, admin.SwitchoverRequest{}, nil); !errors.As(err, &fault) || fault.Code != admin.CodeNoActive {
		t.Fatalf("switchover: %v", err)
	}
}

func TestServerRefuses(t *testing.T) {
	h := new(fakeHandler).server("b")
	for _, tc := range []struct {
		name, method, path, body string
		status                   int
		says                     string
	}{
		{"method", "GET", admin.Promote.Path, "", 405, "takes POST"},
		{"method of a question", "DELETE", admin.Status.Path, "", 405, "takes GET"},
		{"unknown field", "POST", admin.Promote.Path, `{"force":true}`, 400, `unknown field`},
		{"two values", "POST", admin.Demote.Path, `{} {}`, 400, "more than one"},
		{"too large", "POST", admin.Demote.Path, `{"reason":"` + strings.Repeat("x", 70<<10) + `"}`, 400, "too large"},
		{"long reason", "POST", admin.Demote.Path, `{"reason":"` + strings.Repeat("x", 2<<10) + `"}`, 400, "reason of 2048 bytes"},
		{"not json", "POST", admin.Demote.Path, `plan`, 400, "decode request"},
		{"lsn", "GET", admin.LogFrames.Path + "?from=-1", "", 400, "not an LSN"},
		{"path", "GET", "/v2/status", "", 404, "no such path"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			w := &recorder{header: http.Header{}}
			r, _ := http.NewRequest(tc.method, "http://x"+tc.path, strings.NewReader(tc.body))
			h.ServeHTTP(w, r)
			if w.status != tc.status || !strings.Contains(w.body.String(), tc.says) || !strings.Contains(w.body.String(), `"code":"usage"`) {
				t.Fatalf("got %d %s", w.status, w.body.String())
			}
		})
	}
}

type recorder struct {
	header http.Header
	status int
	body   bytes.Buffer
}

func (r *recorder) Header() http.Header         { return r.header }
func (r *recorder) WriteHeader(s int)           { r.status = s }
func (r *recorder) Write(b []byte) (int, error) { return r.body.Write(b) }

// Security: SEC9.
func TestListen(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, "s")
	l, err := admin.Listen(path, 0o600)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := admin.Listen(path, 0o600); err == nil || !strings.Contains(err.Error(), "another process") {
		t.Fatalf("live socket: %v", err)
	}
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
	if l, err = net.Listen("unix", path); err != nil {
		t.Fatal(err)
	}
	l.(*net.UnixListener).SetUnlinkOnClose(false)
	l.Close()
	l, err = admin.Listen(path, 0o660)
	if err != nil {
		t.Fatalf("stale socket: %v", err)
	}
	if info, _ := os.Stat(path); info.Mode().Perm() != 0o660 {
		t.Fatalf("mode %v", info.Mode())
	}
	l.Close()
	if err := os.WriteFile(path, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := admin.Listen(path, 0o600); err == nil || !strings.Contains(err.Error(), "not a socket") {
		t.Fatalf("plain file: %v", err)
	}
}
