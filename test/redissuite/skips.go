package main

import (
	_ "embed"
	"fmt"
	"slices"
	"strings"
)

// skipsText lists the tests that do not apply, as sorted lines of "unit | name | reason". A test
// whose reason starts with notRun is not run; the others run and must fail. The name "tag TAG"
// excludes all tests with that Redis tag, in all units if the unit is *.
//
//go:embed skips.txt
var skipsText string

const notRun = "not run: "

// skips maps a unit's listed tests to true if they are not run, or false if they must fail.
type skips map[string]bool

// skipList is all of skips.txt, by unit.
type skipList struct {
	tests map[string]skips
	tags  map[string][]string
}

// denied returns a unit's excluded tags in the format of the suite's --tags flag.
func (l skipList) denied(unit string) string {
	return "-" + strings.Join(slices.Concat(l.tags["*"], l.tags[unit]), " -")
}

func readSkips() (skipList, error) {
	all := skipList{map[string]skips{}, map[string][]string{}}
	before := ""
	for line := range strings.Lines(skipsText) {
		parts := strings.Split(strings.TrimSpace(line), " | ")
		if len(parts) != 3 || slices.Contains(parts, "") {
			return all, fmt.Errorf("skips.txt: not unit | name | reason: %s", line)
		}
		if line <= before {
			return all, fmt.Errorf("skips.txt: not sorted: %s", line)
		}
		before = line
		if tag, ok := strings.CutPrefix(parts[1], "tag "); ok {
			all.tags[parts[0]] = append(all.tags[parts[0]], tag)
			continue
		}
		if all.tests[parts[0]] == nil {
			all.tests[parts[0]] = make(skips)
		}
		all.tests[parts[0]][parts[1]] = strings.HasPrefix(parts[2], notRun)
	}
	return all, nil
}

// report summarizes a unit, with a line for each result that contradicts skips.txt.
type report struct {
	passed, skipped, failed int
	lines                   []string
}

func (r *report) add(o report) {
	r.passed, r.skipped, r.failed = r.passed+o.passed, r.skipped+o.skipped, r.failed+o.failed
}

// judge compares results with the skip list. If the whole unit ran, every expected failure must
// have occurred.
func judge(results []result, s skips, whole bool) (r report) {
	missing := make(map[string]bool)
	for name, out := range s {
		if missing[name] = whole && !out; out {
			r.skipped++
		}
	}
	for _, t := range results {
		_, known := s[t.name]
		switch {
		case t.failure == "":
			r.passed++
		case known:
			r.skipped++
			missing[t.name] = false
		default:
			r.failed++
			r.lines = append(r.lines, fmt.Sprintf("  %s: %s\n", t.name, t.failure))
		}
	}
	for name, is := range missing {
		if is {
			r.failed++
			r.lines = append(r.lines, fmt.Sprintf("  %s: passes, or is no more: take it off the list\n", name))
		}
	}
	return r
}
