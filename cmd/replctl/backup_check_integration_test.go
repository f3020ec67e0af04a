//go:build integration

package main

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"testing"

	"repld/internal/archive"
	"repld/internal/operate/admin"
)

// backup check fails after a failover to a node that has no archive: no new write can be restored.
func TestBackupCheckNeedsArchiver(t *testing.T) {
	dir, url := t.TempDir(), "file://"+t.TempDir()
	ar, err := archive.Open(t.Context(), archive.Options{URL: url, Cluster: "shop", Create: true})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := ar.CreateBackup(t.Context(), archive.BackupSource{Position: at(1, 4)}, nil); err != nil {
		t.Fatal(err)
	}
	file, socket := filepath.Join(dir, "repld.yml"), filepath.Join(dir, "s")
	text := fmt.Appendf(nil, "cluster: shop\nnode: b\ndata: %q\narchive: {url: %q}\n", dir, url)
	if err := os.WriteFile(file, text, 0o600); err != nil {
		t.Fatal(err)
	}
	check := func(when string, want int) {
		t.Helper()
		out, said, code := replctl(t, "--config", file, "--socket", socket, "backup", "check")
		if code != want {
			t.Errorf("%s: exit %d, want %d\n%s%s", when, code, want, out, said)
		}
	}
	check("the cluster is down", exitOK)

	status := healthy() // a is active in epoch 2
	status.Nodes[1].Archive = &admin.ArchiveStatus{URL: url, Archived: at(1, 4)}
	l, err := admin.Listen(socket, 0o600)
	if err != nil {
		t.Fatal(err)
	}
	server := &http.Server{Handler: (&fakeCluster{status: status}).server()}
	done := make(chan struct{})
	go func() { defer close(done); _ = server.Serve(l) }()
	t.Cleanup(func() { _ = server.Close(); <-done })
	check("no node archives", exitDifference)
}
