package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// report holds the claims and the test results.
type report struct {
	catalog []row
	claims  []claim
	results map[testID]result
	short   bool
}

// claimsFor returns the claims for a row.
func claimsFor(claims []claim, row string) []claim {
	var out []claim
	for _, c := range claims {
		if c.row == row && !slices.Contains(out, c) {
			out = append(out, c)
		}
	}
	return out
}

// covered reports whether at least one test for the row passed and none failed.
func (r report) covered(row string) bool {
	passed := false
	for _, c := range claimsFor(r.claims, row) {
		switch r.results[c.test].outcome {
		case "pass":
			passed = true
		case "fail":
			return false
		}
	}
	return passed
}

// failed counts the tests that failed.
func (r report) failed() int {
	n := 0
	for _, res := range r.results {
		if res.outcome == "fail" {
			n++
		}
	}
	return n
}

// summary returns a one-line summary of the coverage.
func (r report) summary() string {
	covered := 0
	var open []string
	for _, row := range r.catalog {
		if r.covered(row.ID) {
			covered++
		} else {
			open = append(open, row.ID)
		}
	}
	s := fmt.Sprintf("%d of %d rows covered", covered, len(r.catalog))
	if len(open) > 0 {
		s += "; not covered: " + strings.Join(open, " ")
	}
	return s
}

// markdown renders the report.
func (r report) markdown() string {
	var b strings.Builder
	how := "in full"
	if r.short {
		how = "with `-short`"
	}
	fmt.Fprintf(&b, "Last run %s: %s.\n\n| row | fault | required | injected by | test | result |\n|---|---|---|---|---|---|\n", how, r.summary())
	for _, row := range r.catalog {
		r.row(&b, row)
	}
	return b.String()
}

// row writes one line for each test of a row.
func (r report) row(b *strings.Builder, row row) {
	head := fmt.Sprintf("| %s | %s | %s |", row.ID, row.Fault, row.Required)
	claims := claimsFor(r.claims, row.ID)
	if len(claims) == 0 {
		fmt.Fprintf(b, "%s | | | **NOT COVERED** |\n", head)
	}
	for _, c := range claims {
		fmt.Fprintf(b, "%s %s | `%s` %s | %s |\n", head, escape(c.how), c.test.dir, c.test.name, r.results[c.test])
		head = "| | | |"
	}
}

// String formats the result for the report. It omits the duration, so that the file changes only
// when a result does.
func (r result) String() string {
	switch r.outcome {
	case "pass":
		return "passed"
	case "fail":
		return "**FAILED**"
	case "skip":
		return "*skipped: " + escape(r.skipReason) + "*"
	}
	return "*not run*"
}

func escape(s string) string { return strings.ReplaceAll(s, "|", `\|`) }

// listing prints the claims without results.
func listing(catalog []row, claims []claim) string {
	var b strings.Builder
	for _, row := range catalog {
		fmt.Fprintf(&b, "%-4s %s\n", row.ID, row.Fault)
		cs := claimsFor(claims, row.ID)
		for _, c := range cs {
			fmt.Fprintf(&b, "       %s %s (%s)\n", c.test.dir, c.test.name, c.how)
		}
		if len(cs) == 0 {
			b.WriteString("       NOT COVERED\n")
		}
	}
	return b.String()
}

// resultPattern matches the last two cells of a report row: test and result.
var resultPattern = regexp.MustCompile("\\| `([^`]+)` ([A-Za-z0-9_]+) \\| (.*) \\|$")

// previousResults reads the test results from the last report, if there is one. Tests that were not
// run are omitted.
func previousResults(path string) (map[testID]result, error) {
	b, err := os.ReadFile(path)
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, err
	}
	results := make(map[testID]result)
	for text := range strings.Lines(string(b)) {
		m := resultPattern.FindStringSubmatch(strings.TrimSpace(text))
		if m == nil {
			continue
		}
		id := testID{m[1], m[2]}
		why, skipped := strings.CutPrefix(m[3], "*skipped: ")
		switch {
		case m[3] == "passed":
			results[id] = result{outcome: "pass"}
		case m[3] == "**FAILED**":
			results[id] = result{outcome: "fail"}
		case skipped:
			results[id] = result{outcome: "skip", skipReason: strings.ReplaceAll(strings.TrimSuffix(why, "*"), `\|`, "|")}
		}
	}
	return results, nil
}

// write replaces the file at path with the report.
func (r report) write(path string) error {
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return err
	}
	return os.WriteFile(path, []byte(r.markdown()), 0o644)
}
