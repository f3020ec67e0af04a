package testenv

import (
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
)

// Missing ends a test because the machine lacks a requirement, such as "root" or "etcd". The test
// is skipped with the reason. If CI is set it fails instead, unless the comma-separated list in
// REPLD_ALLOW_SKIP names the requirement.
func Missing(t testing.TB, requirement, format string, args ...any) {
	t.Helper()
	reason := fmt.Sprintf("needs %s: %s", requirement, fmt.Sprintf(format, args...))
	allowed := strings.Split(os.Getenv("REPLD_ALLOW_SKIP"), ",")
	if os.Getenv("CI") != "" && !slices.Contains(allowed, requirement) {
		t.Fatalf("%s (to skip this test in CI, set REPLD_ALLOW_SKIP=%s)", reason, requirement)
	}
	t.Skip(reason)
}

// Program returns the path of an installed program, or calls Missing.
func Program(t testing.TB, name string) string {
	t.Helper()
	path, err := exec.LookPath(name)
	if err != nil {
		Missing(t, name, "%v", err)
	}
	return path
}

// OptIn returns the value of the environment variable that enables a test which belongs to no tier,
// such as a nightly run. If the variable is not set, the test is skipped, in CI too.
func OptIn(t testing.TB, variable, purpose string) string {
	t.Helper()
	value := os.Getenv(variable)
	if value == "" {
		t.Skipf("opt-in: set %s to %s", variable, purpose)
	}
	return value
}
