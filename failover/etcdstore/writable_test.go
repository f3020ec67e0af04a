//go:build integration

package etcdstore

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"
)

// A full etcd is still readable, and Writable detects the problem before a write is needed.
// Faults: W15 (etcd out of space)
func TestWritable(t *testing.T) {
	s := startEtcd(t, "--quota-backend-bytes", "200000")
	st := s.open("/token")
	defer st.Close()
	if err := st.Writable(t.Context()); err != nil {
		t.Fatal(err)
	}
	client, err := st.client(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	other := strings.Repeat("x", 50_000) // another application's data
	for i := 0; ; i++ {
		if _, err := client.Put(t.Context(), "/other/"+strings.Repeat("i", i), other); err != nil {
			break
		}
	}
	if _, err := st.Load(t.Context()); err != nil {
		t.Fatalf("a full etcd cannot be read: %v", err)
	}
	if err := st.Writable(t.Context()); !errors.Is(err, errWritesRejected) || !strings.Contains(err.Error(), "etcdctl alarm disarm") {
		t.Fatalf("a full etcd says %v", err)
	}
	s.kill()
	soon, cancel := context.WithTimeout(t.Context(), 600*time.Millisecond)
	defer cancel()
	if err := st.Writable(soon); err == nil || errors.Is(err, errWritesRejected) {
		t.Fatalf("an etcd that is gone: %v", err)
	}
}
