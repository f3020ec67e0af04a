package main

import (
	"bytes"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
)

// The generated report goes between these markers. The rest of the file is preserved.
const (
	beginMark = "<!-- report: begin. Written by make faults-report; do not edit. -->"
	endMark   = "<!-- report: end -->"
)

// report holds the claims and the test results.
type report struct {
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
	covered, applies := 0, 0
	var open []string
	for _, row := range catalogue {
		if notApplicable[row.ID] != "" {
			continue
		}
		applies++
		if r.covered(row.ID) {
			covered++
		} else {
			open = append(open, row.ID)
		}
	}
	s := fmt.Sprintf("%d of %d rows covered", covered, applies)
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
	for _, row := range catalogue {
		r.row(&b, row)
	}
	return b.String()
}

// row writes one line for each test of a row.
func (r report) row(b *strings.Builder, row row) {
	head := fmt.Sprintf("| %s | %s | %s |", row.ID, row.Fault, row.Required)
	claims := claimsFor(r.claims, row.ID)
	switch {
	case notApplicable[row.ID] != "":
		fmt.Fprintf(b, "%s | | | does not apply: %s |\n", head, notApplicable[row.ID])
	case len(claims) == 0:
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
func listing(claims []claim) string {
	var b strings.Builder
	for _, row := range catalogue {
		fmt.Fprintf(&b, "%-4s %s\n", row.ID, row.Fault)
		cs := claimsFor(claims, row.ID)
		for _, c := range cs {
			fmt.Fprintf(&b, "       %s %s (%s)\n", c.test.dir, c.test.name, c.how)
		}
		if len(cs) == 0 && notApplicable[row.ID] == "" {
			b.WriteString("       NOT COVERED\n")
		}
	}
	return b.String()
}

// resultPattern matches the last two cells of a report row: test and result.
var resultPattern = regexp.MustCompile("\\| `([^`]+)` ([A-Za-z0-9_]+) \\| (.*) \\|$")

// previousResults reads the test results from an existing report. Tests that were not run are
// omitted.
func previousResults(path string) (map[testID]result, error) {
	b, err := os.ReadFile(path)
	if err != nil {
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

// splice replaces the text between the markers in a file.
func splice(path, text string) error {
	old, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	head, rest, ok := bytes.Cut(old, []byte(beginMark))
	_, tail, ok2 := bytes.Cut(rest, []byte(endMark))
	if !ok || !ok2 {
		return fmt.Errorf("%s: the lines %q and %q are missing", path, beginMark, endMark)
	}
	return os.WriteFile(path, slices.Concat(head, []byte(beginMark+"\n\n"+text+"\n"+endMark), tail), 0o644)
}
