package main

import (
	_ "embed"
	"fmt"
	"slices"
	"strings"
)

// skipsText has a line for each test that is not for us: unit | name | reason, sorted. A reason that begins with notRun is one to leave the test out; the others run, and must fail.
// The name "tag TAG" leaves out all tests that Redis has tagged so; with * as the unit, in all units.
//
//go:embed skips.txt
var skipsText string

const notRun = "not run: "

// skips are the tests of a unit that are not for us: true for those that are left out.
type skips map[string]bool

// skipList is all of skips.txt, by unit.
type skipList struct {
	tests map[string]skips
	tags  map[string][]string
}

// denied are the tags that are left out of a unit, as the suite takes them.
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

// report is how a unit did, with a line for each test that did not as skips.txt says.
type report struct {
	passed, skipped, failed int
	lines                   []string
}

func (r *report) add(o report) {
	r.passed, r.skipped, r.failed = r.passed+o.passed, r.skipped+o.skipped, r.failed+o.failed
}

// judge compares results with the tests that are not for us. If the whole unit has run, each of those must have failed.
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
