//go:build integration

package kube

import (
	"encoding/pem"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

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
	dir := t.TempDir()
	for name, text := range map[string]string{
		"token": "secret\n", "namespace": "shop", "ca.crt": string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})),
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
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
