package mutants

import (
	"bytes"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
)

// Score is a table of outcomes, stored between two markers in a document. Mutants that were not run
// keep their rows, so a run can be split into parts.
type Score struct{ rows map[string]string }

// The markers that enclose the table, and its header.
const (
	beginMark = "<!-- mutants: begin. Written by make mutants; do not edit. -->"
	endMark   = "<!-- mutants: end -->"
	tableHead = "| mutant | rule | critical | caught by | how |\n|---|---|---|---|---|\n"
)

// ReadScore reads the table from a document. It drops the rows of mutants that no longer exist.
func ReadScore(path string) (*Score, error) {
	b, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	_, _, inside, err := split(b)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	s := &Score{rows: map[string]string{}}
	for line := range strings.Lines(inside) {
		for _, m := range List() {
			if strings.HasPrefix(line, "| "+m.Name+" |") {
				s.rows[m.Name] = strings.TrimSuffix(line, "\n")
			}
		}
	}
	return s, nil
}

func split(b []byte) (head, tail []byte, inside string, err error) {
	head, rest, ok := bytes.Cut(b, []byte(beginMark))
	in, tail, ok2 := bytes.Cut(rest, []byte(endMark))
	if !ok || !ok2 {
		return nil, nil, "", fmt.Errorf("the lines %q and %q are missing", beginMark, endMark)
	}
	return head, tail, string(in), nil
}

// Set records an outcome.
func (s *Score) Set(o Outcome) {
	critical, by, how := "", o.By, o.How
	if o.Mutant.Critical {
		critical = "yes"
	}
	if by == "" {
		by, how = "**missed**", strings.Join(o.Tried, "; ")
	}
	s.rows[o.Mutant.Name] = fmt.Sprintf("| %s | %s | %s | %s | %s |", o.Mutant.Name, o.Mutant.Rule, critical, by, strings.ReplaceAll(how, "|", `\|`))
}

// Count returns the caught and total numbers of all mutants and of the critical ones.
func (s *Score) Count() (caught, total, critical, criticals int) {
	for _, m := range List() {
		total++
		got := s.Caught(m.Name)
		if got {
			caught++
		}
		if m.Critical {
			criticals++
			if got {
				critical++
			}
		}
	}
	return caught, total, critical, criticals
}

// Write puts the table into the document.
func (s *Score) Write(path string) error {
	old, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	head, tail, _, err := split(old)
	if err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	var b strings.Builder
	caught, total, critical, criticals := s.Count()
	fmt.Fprintf(&b, "%s\n\n%d of %d caught; of the critical ones %d of %d.\n\n%s", beginMark, caught, total, critical, criticals, tableHead)
	for _, m := range List() {
		row := s.rows[m.Name]
		if row == "" {
			row = fmt.Sprintf("| %s | %s | | **missed** | not run yet |", m.Name, m.Rule)
		}
		b.WriteString(row + "\n")
	}
	b.WriteString("\n" + endMark)
	return os.WriteFile(path, slices.Concat(head, []byte(b.String()), tail), 0o644)
}

// Caught reports whether the table lists a mutant as caught.
func (s *Score) Caught(name string) bool {
	return s.rows[name] != "" && !strings.Contains(s.rows[name], "**missed**")
}

// Prioritize returns m with another first layer: only the test that the table lists for it. That
// test usually catches it again, which saves running all the tests before it.
func (s *Score) Prioritize(m Mutant) Mutant {
	row := caughtRow.FindStringSubmatch(s.rows[m.Name])
	if row == nil {
		return m
	}
	layer, test := row[1], row[2]
	for _, l := range m.Layers {
		if included, _ := regexp.MatchString(l.Run, test); included && l.Name == layer {
			m.Layers = slices.Concat(layers(l.only("^"+test+"$")), m.Layers)
			break
		}
	}
	return m
}

// caughtRow captures the layer and the top-level test in a row of the table.
var caughtRow = regexp.MustCompile(`\| ([^|]+) \| ((?:Test|Fuzz|Example)\w*)`)
