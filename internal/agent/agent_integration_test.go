//go:build integration

package agent

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"repld/internal/base/unixsocket"
	"repld/internal/base/userfolder"
)

func TestNotReadyWithoutSocketFile(t *testing.T) {
	path := filepath.Join(t.TempDir(), "redis.sock")
	for range 2 { // a restart is the remedy
		socket, err := unixsocket.Listen(path, 0o600)
		if err != nil {
			t.Fatal(err)
		}
		a, err := New(Options{Socket: socket, Read: func() (userfolder.Folder, error) {
			return userfolder.Folder{Nodes: []string{"a:6379"}}, nil
		}})
		if err != nil {
			t.Fatal(err)
		}
		before := a.Ready() // it has not connected
		removeErr := os.Remove(path)
		if after := a.Ready(); !errors.Is(before, errNoActive) || !strings.Contains(after.Error(), "restart the agent") {
			t.Errorf("with the file: %v; without it: %v", before, after)
		}
		if err := errors.Join(removeErr, a.server.Close(), socket.Close()); err != nil {
			t.Fatal(err)
		}
	}
}
