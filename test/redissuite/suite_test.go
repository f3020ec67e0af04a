//go:build integration

package main

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

// TestSkips checks that the skip list parses and names only units that are run.
func TestSkips(t *testing.T) {
	all, err := readSkips()
	if err != nil {
		t.Fatal(err)
	}
	for unit := range all.tests {
		if !slices.Contains(units, unit) {
			t.Errorf("%s does not run", unit)
		}
	}
	if one, other := all.denied("unit/scripting"), all.denied("unit/geo"); one != other+" -needs:debug" || !strings.Contains(other, " -slow") {
		t.Errorf("tags that are left out: %q and %q", one, other)
	}
}

func TestJudge(t *testing.T) {
	const said = `Starting test server at port 21079
[ready]: 4242
[testing]: Testing unit
[ok]: one (3 ms)
[err]: two in tests/unit/x.tcl
Expected '1' to be equal to '2'
[ignore]: not for us: Tag: slow denied
[err]: three in tests/unit/x.tcl
wrong
[ok]: four (12 ms)
[1/1 done]: unit/x (0 seconds)

                   The End

!!! WARNING The following tests failed:

*** [err]: two in tests/unit/x.tcl
`
	results, complete := parse(strings.NewReader(said))
	if !complete {
		t.Error("the end was not seen")
	}
	if _, complete := parse(strings.NewReader(said[:200])); complete {
		t.Error("it ended too early, and nobody says so")
	}
	r := judge(results, skips{"three": false, "four": false, "five": true}, true)
	if got, want := fmt.Sprint(r.passed, r.skipped, r.failed), "2 2 2"; got != want {
		t.Errorf("passed, skipped, failed: %s, want %s", got, want)
	}
	if got, want := strings.Join(r.lines, ""), "  two: failed\n\tExpected '1' to be equal to '2'\n  four: passes, or is no more: take it off the list\n"; got != want {
		t.Errorf("got\n%s", got)
	}
}
