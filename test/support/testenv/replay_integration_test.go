//go:build integration

package testenv

import (
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"
)

func TestCommandNamesTheTier(t *testing.T) {
	t.Setenv("NIGHTLY", "")
	t.Setenv("REPLD_VARIANTS", "")
	tags := func(more ...string) []string { return append([]string{"pebblegozstd"}, more...) }
	for want, i := range map[string]Invocation{
		"make test PKG=./wal RUN='^TestX$'":                 {Test: "TestX", Tags: tags(), Short: true},
		"make test PKG=./wal TESTFLAGS=-short=false":        {},
		"A=1 make test-integration PKG=./wal":               {Tags: tags("integration"), Env: []string{"A=1"}},
		"make test-e2e PKG=./wal TESTFLAGS=-short":          {Tags: tags("e2e"), Short: true},
		"make race PKG=./wal":                               {Tags: tags("integration", ""), Race: true, Short: true},
		"make test-integration PKG=./wal TAGS=e2e,portable": {Tags: []string{"integration", "e2e", "portable"}},
	} {
		i.Package = "repld/wal"
		if got := i.Command(); got != want {
			t.Errorf("got  %s\nwant %s", got, want)
		}
	}
}

// sample is a package whose tests print their replay commands.
const sample = "PKG=./test/support/testenv/testdata/sample"

func TestPrintedCommandRunsOnlyItsTest(t *testing.T) {
	printed := regexp.MustCompile(`replay: (.*)`)
	for _, target := range []string{"test", "test-integration"} {
		out, err := shell(t, "make "+target+" "+sample+" RUN='TestMissing$|TestNames$'")
		commands := printed.FindAllStringSubmatch(out, -1)
		if err != nil || len(commands) != 2 {
			t.Fatalf("%v:\n%s", err, out)
		}
		command := commands[0][1]
		out, err = shell(t, command)
		again := printed.FindAllStringSubmatch(out, -1)
		if err != nil || len(again) != 1 || again[0][1] != command || !strings.Contains(out, "the seed is 7") {
			t.Errorf("%s: %v:\n%s", command, err, out)
		}
	}
}

func TestSelectionWithoutResultFails(t *testing.T) {
	for selection, want := range map[string]string{
		sample + " RUN=TestMissing":       "no test ran",
		sample + " RUN=TestNames/missing": "no test ran",
		sample + " RUN=TestLong":          "no test ran",
		sample + " RUN=TestFails":         "--- FAIL: TestFails",
		"RUN=TestNames":                   "add PKG=",
	} {
		out, err := shell(t, "NIGHTLY= make test "+selection)
		if err == nil || !strings.Contains(out, want) {
			t.Errorf("%s: got %v, want %q in:\n%s", selection, err, want, out)
		}
	}
}

// shell runs a command in the root of the repository, as if no other make were running.
func shell(t *testing.T, command string) (string, error) {
	cmd := exec.CommandContext(t.Context(), "sh", "-c", command)
	cmd.Dir = "../../.."
	cmd.Env = append(os.Environ(), "MAKEFLAGS=")
	out, err := cmd.CombinedOutput()
	return string(out), err
}
