package testenv

import (
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
)

// MaySkip reports whether tests may be skipped for lack of a requirement, such as "root" or "etcd".
// If CI is set, the comma-separated list in REPLD_ALLOW_SKIP must name the requirement.
func MaySkip(requirement string) bool {
	allowed := strings.Split(os.Getenv("REPLD_ALLOW_SKIP"), ",")
	return os.Getenv("CI") == "" || slices.Contains(allowed, requirement)
}

// Missing ends a test because the machine lacks a requirement. It skips the test with the reason if
// MaySkip allows that, and fails it otherwise.
func Missing(t testing.TB, requirement, format string, args ...any) {
	t.Helper()
	reason := fmt.Sprintf("needs %s: %s", requirement, fmt.Sprintf(format, args...))
	if !MaySkip(requirement) {
		t.Fatalf("%s (to skip this test in CI, set REPLD_ALLOW_SKIP=%s)", reason, requirement)
	}
	t.Skip(reason)
}

// Unsupported skips a test, in CI too, because the kernel lacks a feature that no package provides.
// The probe that found this must not involve the product.
func Unsupported(t testing.TB, feature, format string, args ...any) {
	t.Helper()
	t.Skipf("this machine does not support %s: %s", feature, fmt.Sprintf(format, args...))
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
