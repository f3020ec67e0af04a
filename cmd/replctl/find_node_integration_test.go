//go:build integration

package main

import (
	"encoding/json"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"testing"

	"repld/internal/operate/admin"
	"repld/internal/operate/config"
)

// serveDevNode answers with a node's status at its socket in repld dev, until stop is called. The
// socket's file stays, as after a kill.
func serveDevNode(t *testing.T, node admin.NodeStatus) (stop func()) {
	dir := filepath.Join(config.DevDir, node.Node)
	if err := os.MkdirAll(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	l, err := net.ListenUnix("unix", &net.UnixAddr{Name: filepath.Join(dir, "admin.sock")})
	if err != nil {
		t.Fatal(err)
	}
	l.SetUnlinkOnClose(false)
	server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_ = json.NewEncoder(w).Encode(admin.ClusterStatus{Nodes: []admin.NodeStatus{node}})
	})}
	go func() { _ = server.Serve(l) }()
	stop = func() { _ = server.Close() }
	t.Cleanup(stop)
	return stop
}

func TestActiveOfDevIsPreferred(t *testing.T) {
	t.Chdir(t.TempDir())
	stop := map[string]func(){
		"a": serveDevNode(t, admin.NodeStatus{Node: "a", Role: admin.RoleStandby}),
		"b": serveDevNode(t, admin.NodeStatus{Node: "b", Role: admin.RoleActive}),
		"c": serveDevNode(t, admin.NodeStatus{Node: "c", Role: admin.RoleStandby}),
	}
	for _, want := range []string{"b", "a", "c"} {
		var a app
		a.findLocalSocket()
		if filepath.Base(filepath.Dir(a.socket)) != want {
			t.Fatalf("found %q, want the socket of %s", a.socket, want)
		}
		stop[want]()
	}
}
