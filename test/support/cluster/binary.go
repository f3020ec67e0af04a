package cluster

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"testing"
)

var built struct {
	sync.Once
	dir string
	err error
}

// Binary builds the commands once a test process, and returns the path of one of them.
// If REPLD_BIN names a directory, the commands in it are used instead.
func Binary(t testing.TB, name string) string {
	t.Helper()
	if dir := os.Getenv("REPLD_BIN"); dir != "" {
		return filepath.Join(dir, name)
	}
	built.Do(func() {
		built.dir, built.err = os.MkdirTemp("", "repldbin")
		if built.err != nil {
			return
		}
		args := []string{"build", "-ldflags=-w", "-o", built.dir + "/", "repld/cmd/repld", "repld/cmd/replctl", "repld/cmd/repld-address"}
		if raceEnabled {
			args = append([]string{"build", "-race"}, args[1:]...)
		}
		if out, err := exec.Command("go", args...).CombinedOutput(); err != nil {
			built.err = fmt.Errorf("go build: %w\n%s", err, out)
		}
	})
	if built.err != nil {
		t.Fatal(built.err)
	}
	return filepath.Join(built.dir, name)
}

// Cleanup removes what Binary built; for TestMain.
func Cleanup() {
	if built.dir != "" {
		_ = os.RemoveAll(built.dir)
	}
}
