package main

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"repld/test/support/testenv"
)

var errFailed = errors.New("tests failed")

// runner runs go test and retries the tests that may be retried.
type runner struct {
	dir, tier, tags string
	long            bool     // also run the tests of the first tier that -short shortens
	times           string   // the file for the duration of each test, or ""
	alone           []string // import paths
	flags           []string // for go test
	out             io.Writer
}

func (r *runner) run(patterns []string) error {
	batches, err := r.batches(patterns)
	if err != nil {
		return err
	}
	var packages, flaky, failed []*result
	for _, b := range batches {
		results, err := r.test(b)
		if err != nil {
			return err
		}
		packages = append(packages, results...)
	}
	for _, p := range packages {
		if p.failed() && p.crashed() {
			failed = append(failed, p)
			continue
		}
		for _, t := range p.failedChildren() {
			if t.retryable() && r.passesAlone(t) {
				flaky = append(flaky, t)
			} else {
				failed = append(failed, t)
			}
		}
	}
	r.printSlow(packages)
	r.printSkipped(packages)
	r.printFailures("FLAKY", flaky)
	r.printFailures("FAILED", failed)
	err = r.recordTimes(packages)
	if len(failed) > 0 {
		return errors.Join(errFailed, err)
	}
	return err
}

func (r *runner) passesAlone(t *result) bool {
	fmt.Fprintf(r.out, "retrying %s\n", t)
	again, err := r.test(batch{[]string{t.pkg}, []string{t.test}})
	if err != nil {
		fmt.Fprintln(r.out, err)
		return false
	}
	passed := func(t *result) bool { return t.action == "pass" }
	return len(again) == 1 && passed(again[0]) && slices.ContainsFunc(again[0].children, passed)
}

// test runs one batch. A failed test is not an error. Results are never taken from Go's cache,
// which does not notice changes in the programs that a test builds or starts.
func (r *runner) test(b batch) ([]*result, error) {
	only := "^(" + strings.Join(b.tests, "|") + ")$"
	args := []string{"test", "-json", "-count=1", "-vet=off", "-tags", r.allTags(), "-run", only}
	cmd := r.goCommand(slices.Concat(args, r.flags, b.packages))
	events, err := cmd.StdoutPipe()
	if err != nil {
		return nil, err
	}
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	results, err := readResults(events, r.out)
	if err != nil {
		return nil, errors.Join(err, cmd.Process.Kill(), cmd.Wait())
	}
	err = cmd.Wait()
	if len(results) != len(b.packages) {
		return nil, fmt.Errorf("go test ran %d of %d packages: %v", len(results), len(b.packages), err)
	}
	if err != nil && !slices.ContainsFunc(results, (*result).failed) {
		return nil, fmt.Errorf("go test: %w", err)
	}
	return results, nil
}

func (r *runner) allTags() string { return r.tags + "," + r.tier }

func (r *runner) goCommand(args []string) *exec.Cmd {
	cmd := exec.Command("go", args...)
	cmd.Dir, cmd.Stderr = r.dir, os.Stderr
	return cmd
}

// slowSeconds is the duration from which a test is listed, because it adds noticeably to CI.
const slowSeconds = 10

func (r *runner) printSlow(packages []*result) {
	for _, p := range packages {
		for _, t := range p.children {
			if t.seconds >= slowSeconds {
				fmt.Fprintf(r.out, "SLOW %s: %.0f s\n", t, t.seconds)
			}
		}
	}
}

// recordTimes writes a line for each test and subtest: seconds, result, package and name.
func (r *runner) recordTimes(packages []*result) error {
	if r.times == "" {
		return nil
	}
	var lines []byte
	for _, p := range packages {
		for _, top := range p.children {
			for _, t := range append([]*result{top}, top.children...) {
				lines = fmt.Appendf(lines, "%.2f\t%s\t%s\t%s\n", t.seconds, t.action, t.pkg, t.test)
			}
		}
	}
	if err := os.MkdirAll(filepath.Dir(r.times), 0o755); err != nil {
		return err
	}
	return os.WriteFile(r.times, lines, 0o644)
}

func (r *runner) printSkipped(results []*result) {
	for _, t := range results {
		if t.action == "skip" {
			fmt.Fprintf(r.out, "SKIPPED %s: %s\n", t, t.lastMessage())
		}
		r.printSkipped(t.children)
	}
}

// printFailures prints the cause and the replay command of each test, for the end of a long log.
func (r *runner) printFailures(label string, tests []*result) {
	for _, t := range tests {
		cause, first := testenv.Crash.FindString(t.failure()), t
		for len(first.failedChildren()) > 0 {
			first = first.failedChildren()[0]
		}
		fmt.Fprintf(r.out, "%s %s: %.300s\n", label, first, cmp.Or(cause, first.lastMessage()))
		fmt.Fprintf(r.out, "  replay: %s\n", r.invocation(first).Command())
	}
}

func (r *runner) invocation(t *result) testenv.Invocation {
	return testenv.Invocation{
		Package: t.pkg,
		Test:    t.test,
		Tags:    strings.Split(r.allTags(), ","),
		Race:    slices.Contains(r.flags, "-race"),
		Short:   slices.Contains(r.flags, "-short"),
	}
}
