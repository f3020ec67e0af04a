//go:build integration

package main

import (
	"io"
	"net"
	"net/http"
	"path/filepath"
	"strings"
	"testing"
)

func TestCheckpointDigestFlag(t *testing.T) {
	socket := filepath.Join(t.TempDir(), "s")
	l, err := net.Listen("unix", socket)
	if err != nil {
		t.Fatal(err)
	}
	declined := make(chan struct{}, 8)
	mux := http.NewServeMux()
	mux.HandleFunc("/v1/checkpoints", func(w http.ResponseWriter, r *http.Request) {
		if body, _ := io.ReadAll(r.Body); strings.Contains(string(body), "no_digest") {
			declined <- struct{}{}
		}
		_, _ = io.WriteString(w, `{"done":true,"checkpoints":{"node":"a"}}`+"\n")
	})
	server := &http.Server{Handler: mux}
	go func() { _ = server.Serve(l) }()
	defer server.Close()
	for flags, digest := range map[string]bool{
		"": false, "--digest": true, "-o json": true, "-o yaml": true, "-o json --digest=false": false,
	} {
		before := len(declined)
		_, said, code := replctl(t, append([]string{"--socket", socket, "checkpoints", "--create"}, strings.Fields(flags)...)...)
		if asked := len(declined) == before; code != 0 || asked != digest {
			t.Errorf("%q: digest %t, exit code %d: %s", flags, asked, code, said)
		}
	}
}
