//go:build integration

package kube

import (
	"encoding/pem"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// accountFor returns the directory of a service account that trusts server.
func accountFor(t *testing.T, server *httptest.Server) string {
	dir := t.TempDir()
	ca := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})
	files := map[string]string{"token": "secret\n", "namespace": "shop", "ca.crt": string(ca)}
	for name, text := range files {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

// The updater writes to no StatefulSet, and leaves a pod alone that would return as it is.
func TestUpdaterNeedsOnDelete(t *testing.T) {
	for strategy, want := range map[string]string{
		"OnDelete": "", "RollingUpdate": "upgrade to the chart of this image",
	} {
		serve := func(w http.ResponseWriter, r *http.Request) {
			if r.Method != http.MethodGet {
				t.Errorf("%s %s", r.Method, r.URL)
			}
			if strings.Contains(r.URL.Path, "/pods/") {
				fmt.Fprint(w, `{"metadata": {"labels": {"controller-revision-hash": "old"}}}`)
				return
			}
			fmt.Fprintf(w, `{"spec": {"replicas": 1, "updateStrategy": {"type": %q}},
				"status": {"currentRevision": "old", "updateRevision": "new"}}`, strategy)
		}
		server := httptest.NewTLSServer(http.HandlerFunc(serve))
		t.Cleanup(server.Close)
		u := Updater{Pod: Pod{API: server.URL, Account: accountFor(t, server)}, Sets: []string{"db"}}
		pods, pending, err := u.readPods(t.Context())
		if err != nil || !strings.HasSuffix(pending, want) || (len(pods) == 1) != (want == "") {
			t.Errorf("%s: %d pods, %q, %v", strategy, len(pods), pending, err)
		}
	}
}

// SetRoleLabel labels the pod with one valid request, authenticated as the service account. A
// refusal includes the API server's message.
func TestSetRole(t *testing.T) {
	var asked []string
	server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		asked = append(asked, strings.Join([]string{r.Method, r.URL.Path, r.Header.Get("Authorization"), r.Header.Get("Content-Type"), string(body)}, " "))
		if strings.HasSuffix(r.URL.Path, "/other") {
			http.Error(w, "pods is forbidden", http.StatusForbidden)
		}
	}))
	defer server.Close()
	dir := accountFor(t, server)
	if err := (Pod{API: server.URL, Account: dir, Name: "repld-0"}).SetRoleLabel(t.Context(), "active"); err != nil {
		t.Fatal(err)
	}
	want := `PATCH /api/v1/namespaces/shop/pods/repld-0 Bearer secret application/merge-patch+json {"metadata":{"labels":{"repld.io/role":"active"}}}`
	if len(asked) != 1 || asked[0] != want {
		t.Errorf("asked %q, want %q", asked, want)
	}
	err := Pod{API: server.URL, Account: dir, Name: "other"}.SetRoleLabel(t.Context(), "active")
	if err == nil || !strings.Contains(err.Error(), "403") || !strings.Contains(err.Error(), "pods is forbidden") {
		t.Errorf("refused: %v", err)
	}
	if err := (Pod{API: server.URL, Account: t.TempDir(), Name: "repld-0"}).SetRoleLabel(t.Context(), "active"); err == nil || len(asked) != 2 {
		t.Errorf("without an account: %v", err)
	}
}
