//go:build e2e

package deploy

import (
	"cmp"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"repld/test/support/testenv"
)

// binaries returns the directory of the static binaries.
func binaries(t *testing.T) string {
	t.Helper()
	dir, err := filepath.Abs(cmp.Or(os.Getenv("REPLD_BIN"), "../../bin/root/usr/bin"))
	must(t, err)
	if _, err := os.Stat(filepath.Join(dir, "repld")); err != nil {
		testenv.Missing(t, "packages", "run make packages, or set REPLD_BIN: %v", err)
	}
	return dir
}

func need(t *testing.T, programs ...string) {
	t.Helper()
	for _, name := range programs {
		testenv.Program(t, name)
	}
}

// try returns a command's standard output. An error includes all output.
func try(name string, args ...string) (string, error) {
	var stderr strings.Builder
	cmd := exec.Command(name, args...)
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		err = fmt.Errorf("%s: %w\n%s%s", cmd, err, out, &stderr)
	}
	return strings.TrimSpace(string(out)), err
}

func run(t *testing.T, name string, args ...string) string {
	t.Helper()
	out, err := try(name, args...)
	must(t, err)
	return out
}

// eventually repeats a command until it succeeds, and returns its output.
func eventually(t *testing.T, name string, args ...string) (out string) {
	t.Helper()
	until(t, func() (err error) {
		out, err = try(name, args...)
		return err
	})
	return out
}

// patience limits [until]. An [isolated] test may raise it.
var patience = 3 * time.Minute

// until waits for f to succeed. The pauses grow with the time already spent.
func until(t *testing.T, f func() error) {
	t.Helper()
	for began := time.Now(); ; time.Sleep(min(time.Millisecond+time.Since(began)/10, 2*time.Second)) {
		err := f()
		if err == nil {
			return
		}
		if time.Since(began) > patience {
			testenv.TimedOut(t, "%v", err)
		}
	}
}

// documented returns the first shell block under a heading of a page in docs/operating.
func documented(t *testing.T, page, heading string) string {
	t.Helper()
	return documentedBlock(t, page, heading, "sh")
}

// documentedBlock is [documented] for a block of any language.
func documentedBlock(t *testing.T, page, heading, language string) string {
	t.Helper()
	_, section, _ := strings.Cut(read(t, "../../docs/operating/"+page), "## "+heading+"\n")
	_, block, _ := strings.Cut(section, "```"+language+"\n")
	script, _, ok := strings.Cut(block, "```")
	if !ok {
		t.Fatalf("%s has no %s block under %q", page, language, heading)
	}
	return script
}

func shell(t *testing.T, dir, script string) {
	t.Helper()
	run(t, "env", "--chdir", dir, "bash", "-ec", script)
}

// onFailure prints the output of a diagnostic script if the test fails.
func onFailure(t *testing.T, script string) {
	t.Cleanup(func() {
		if t.Failed() {
			out, _ := exec.Command("bash", "-c", script).CombinedOutput()
			testenv.Notef(t, "%s", out)
		}
	})
}
