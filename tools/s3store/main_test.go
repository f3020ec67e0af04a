//go:build integration

package main

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"repld/internal/archive"
)

// Objects survive a restart, whether they were created by a PUT, a multipart upload or a copy.
func TestRestart(t *testing.T) {
	t.Setenv("AWS_ACCESS_KEY_ID", "test")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "test")
	dir := t.TempDir()
	open := func() archive.Store {
		t.Helper()
		s, err := newServer(dir, "copies")
		if err != nil {
			t.Fatal(err)
		}
		srv := httptest.NewServer(http.Handler(s))
		t.Cleanup(srv.Close)
		store, err := archive.OpenStore(fmt.Sprintf("s3://copies?endpoint=%s&region=us-east-1&insecure=true", strings.TrimPrefix(srv.URL, "http://")))
		if err != nil {
			t.Fatal(err)
		}
		return store
	}
	texts := map[string]string{"small": "x", "large": strings.Repeat("0123456789", 2<<20)}
	store := open()
	for key, text := range texts {
		if err := store.Put(t.Context(), key, strings.NewReader(text), int64(len(text))); err != nil {
			t.Fatal(err)
		}
	}
	if err := store.Renew(t.Context(), "small"); err != nil {
		t.Fatal(err)
	}
	store = open()
	for key, text := range texts {
		r, err := store.Get(t.Context(), key)
		if err != nil {
			t.Fatal(err)
		}
		if got, err := io.ReadAll(r); err != nil || string(got) != text {
			t.Errorf("%s: %d bytes, want %d: %v", key, len(got), len(text), err)
		}
		_ = r.Close()
	}
}
