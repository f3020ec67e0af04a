package main

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"

	"repld/internal/testutil/testenv"
)

// result is the outcome of a package, a test or a subtest.
type result struct {
	pkg, test string // test is empty for a package
	action    string // pass, fail or skip; empty if it never ended
	seconds   float64
	output    strings.Builder
	children  []*result // the tests of a package; all subtests, at any depth, of a test
}

func (r *result) String() string { return strings.TrimSpace(r.pkg + " " + r.test) }

func (r *result) failed() bool { return r.action != "pass" && r.action != "skip" }

func (r *result) failedChildren() []*result {
	return slices.DeleteFunc(slices.Clone(r.children), func(c *result) bool { return !c.failed() })
}

// failure returns the output of r and of everything that failed below it.
func (r *result) failure() string {
	text := r.output.String()
	for _, c := range r.failedChildren() {
		text += c.failure()
	}
	return text
}

// message matches the first line of what t.Log, t.Error, t.Fatal and t.Skip print.
var message = regexp.MustCompile(`(?m)^ {4}\S+\.go:\d+: (.*)`)

func (r *result) lastMessage() string {
	all := message.FindAllStringSubmatch(r.output.String(), -1)
	if all == nil {
		return ""
	}
	return all[len(all)-1][1]
}

// retryable reports whether all failures of a top-level test are marked. The mark says that nothing
// failed before it. Any message after it, or in a parent test, might be another failure.
func (r *result) retryable() bool {
	failed := append(r.failedChildren(), r)
	for _, t := range failed {
		isParent := slices.ContainsFunc(failed, func(c *result) bool {
			return strings.HasPrefix(c.test, t.test+"/")
		})
		last := t.lastMessage()
		if !strings.HasPrefix(last, testenv.RetryMark) && (!isParent || last != "") {
			return false
		}
	}
	return true
}

// crashed reports whether a failed package did more than fail tests: it did not build, panicked,
// had a data race, exited in the middle of a test, or failed in TestMain.
func (r *result) crashed() bool {
	failed := r.failedChildren()
	return len(failed) == 0 || testenv.Crash.MatchString(r.failure()) ||
		slices.ContainsFunc(failed, func(t *result) bool { return t.action == "" })
}

// readResults reads the output of go test -json, and prints each package's result as it ends.
func readResults(events io.Reader, out io.Writer) ([]*result, error) {
	type id struct{ pkg, test string }
	var packages []*result
	known := map[id]*result{}
	for decoder := json.NewDecoder(events); ; {
		var e struct {
			Action, Package, Test, Output string
			Elapsed                       float64
		}
		if err := decoder.Decode(&e); errors.Is(err, io.EOF) {
			return packages, nil
		} else if err != nil {
			return nil, fmt.Errorf("read test results: %w", err)
		}
		if e.Package == "" { // from the compiler
			fmt.Fprint(out, e.Output)
			continue
		}
		r := known[id{e.Package, e.Test}]
		if r == nil {
			r = &result{pkg: e.Package, test: e.Test}
			top, _, _ := strings.Cut(e.Test, "/")
			if parent := cmp.Or(known[id{e.Package, top}], known[id{e.Package, ""}]); parent != nil {
				parent.children = append(parent.children, r)
			} else {
				packages = append(packages, r)
			}
			known[id{e.Package, e.Test}] = r
		}
		switch e.Action {
		case "output":
			if !strings.HasPrefix(e.Output, "=== ") {
				r.output.WriteString(e.Output)
			}
		case "pass", "fail", "skip":
			r.action, r.seconds = e.Action, e.Elapsed
			if e.Test == "" && r.failed() {
				fmt.Fprint(out, r.failure())
			} else if e.Test == "" {
				fmt.Fprintf(out, "ok  \t%s\t%.1fs\n", r, e.Elapsed)
			}
		}
	}
}
