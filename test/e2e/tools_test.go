//go:build e2e

package e2e

import (
	"os/exec"
	"testing"
	"time"

	"repld/test/support/testenv"
)

// waitLong is the timeout for operations that are normally quick.
const waitLong = 60 * time.Second

// needTool skips a test whose tool is not installed. In CI, which installs it, its absence is a
// failure.
func needTool(t *testing.T, tool, install string) {
	t.Helper()
	testenv.Missing(t, tool, "%s", install)
}

// need calls needTool if a program from the given Debian package is not installed.
func need(t *testing.T, tool, debian string) {
	t.Helper()
	if _, err := exec.LookPath(tool); err != nil {
		needTool(t, tool, "apt-get install "+debian)
	}
}
