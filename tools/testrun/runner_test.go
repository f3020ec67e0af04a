//go:build integration

package main

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"strings"
	"testing"
)

func TestLongTestsRunWithTheNextTier(t *testing.T) {
	r := runner{tier: "integration", long: true, times: filepath.Join(t.TempDir(), "times"), out: io.Discard}
	if err := r.run([]string{"./testdata/sample"}); err != nil {
		t.Fatal(err)
	}
	want := regexp.MustCompile(`^[\d.]+\tpass\t\S+\tTestLong\n[\d.]+\tpass\t\S+\tTestSample\n$`)
	if times, err := os.ReadFile(r.times); err != nil || !want.Match(times) {
		t.Errorf("recorded %q, %v", times, err)
	}
}

func TestSimulatedTimeDoesNotRunAlone(t *testing.T) {
	packages := []string{"repld/tools/testrun/testdata/clocks"}
	r := runner{alone: packages}
	got, err := r.batches(packages)
	want := []batch{{packages, []string{"TestReal"}}, {packages, []string{"TestSimulated"}}}
	if err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("got %v, %v, want %v", got, err, want)
	}
}

func TestOnlyMarkedFailuresAreRetried(t *testing.T) {
	t.Setenv("CI", "true")
	t.Setenv("REPLD_ALLOW_SKIP", "root,missing but allowed")
	for failure, want := range map[string]string{
		"none":                "ok",
		"timeout":             "FAILED TestSample: timed out: no active",
		"setup":               "FLAKY TestSample: [retryable] set-up failed: no port",
		"subtest":             "FLAKY TestSample/a: [retryable] set-up failed: no port",
		"twice":               "FAILED",
		"wrong":               "FAILED TestSample: lost write",
		"wrong before":        "FAILED",
		"wrong after":         "FAILED",
		"wrong parent":        "FAILED",
		"wrong sibling":       "FAILED",
		"panic":               "FAILED TestSample: panic: bug",
		"exit":                "FAILED",
		"missing":             "FAILED TestSample: needs missing",
		"missing but allowed": "SKIPPED TestSample: needs missing",
	} {
		t.Run(failure, func(t *testing.T) {
			t.Setenv("FAILURE", failure)
			t.Setenv("RAN", filepath.Join(t.TempDir(), "ran"))
			var out strings.Builder
			r := runner{tier: "integration", out: &out}
			err := r.run([]string{"./testdata/sample"})
			got := strings.ReplaceAll(out.String(), "repld/tools/testrun/testdata/sample ", "")
			if !strings.Contains(got, want) || errors.Is(err, errFailed) != strings.HasPrefix(want, "FAILED") {
				t.Errorf("got %v, want %q in:\n%s", err, want, got)
			}
			replay := "make test-integration PKG=./tools/testrun/testdata/sample RUN='^TestSample$"
			if errors.Is(err, errFailed) && !strings.Contains(got, replay) {
				t.Errorf("want %q in:\n%s", replay, got)
			}
		})
	}
}
