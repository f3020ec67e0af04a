//go:build integration

package datadir

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/test/support/testenv"
)

// The error from Lock distinguishes a directory that another process uses from one that another
// user owns.
func TestLockReportsCause(t *testing.T) {
	if dir := os.Getenv("REPLD_TEST_LOCK"); dir != "" { // the unprivileged subprocess started below
		_, err := Lock(vfs.Default, dir)
		t.Log(ExplainPermissionError(err, dir))
		return
	}
	if os.Geteuid() != 0 {
		testenv.Missing(t, "root", "change the owner of a file")
	}
	dir, err := os.MkdirTemp("", "repld")
	must(t, err)
	t.Cleanup(func() { must(t, os.RemoveAll(dir)) })
	must(t, os.Chmod(dir, 0o777))
	lock, err := Lock(vfs.Default, dir)
	must(t, err)
	defer lock.Close()
	if _, err := Lock(vfs.Default, dir); err == nil || !strings.Contains(err.Error(), "in use by another process") {
		t.Errorf("a second lock: %v", err)
	}
	must(t, os.Chmod(filepath.Join(dir, LockFile), 0o600))
	bin, err := os.ReadFile("/proc/self/exe")
	must(t, err)
	self := filepath.Join(dir, "test")
	must(t, os.WriteFile(self, bin, 0o755))
	cmd := exec.Command("setpriv", "--reuid", "65534", "--regid", "65534", "--clear-groups", self, "-test.run", "TestLockReportsCause$", "-test.v")
	cmd.Env, cmd.Dir = append(os.Environ(), "REPLD_TEST_LOCK="+dir), dir
	out, err := cmd.CombinedOutput()
	if text := string(out); err != nil || !strings.Contains(text, "belongs to root") || !strings.Contains(text, "chown -R") || strings.Contains(text, "in use") {
		t.Errorf("another user is told (%v): %s", err, text)
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
