package main

import (
	"testing"

	"repld/internal/operate/admin"
)

// R37: for all combinations of three ranges, no salvage repeats a mistake, whether it passes the
// check or follows the advice.
func TestSalvageAdviceRepeatsNoMistake(t *testing.T) {
	var kinds []admin.SalvageResult
	for _, mistake := range []string{"", "DEL user:*", "SET price:*"} {
		kinds = append(kinds, admin.SalvageResult{Mistake: mistake},
			admin.SalvageResult{Mistake: mistake, RepeatsMistake: true})
	}
	n := len(kinds)
	for i := range n * n * n {
		checks := []admin.SalvageResult{kinds[i%n], kinds[i/n%n], kinds[i/n/n]}
		for _, resolve := range []admin.Resolution{"", "replace"} {
			refuse, except := judgeMistakes(checks, resolve)
			endangered := false
			for _, r := range checks {
				if !r.RepeatsMistake || (resolve != "" && r.Mistake == "") {
					continue
				}
				endangered = true
				if except != "" && except != r.Mistake {
					t.Fatalf("%+v: --except %q leaves a mistake in", checks, except)
				}
			}
			if refuse != endangered {
				t.Fatalf("%+v with --resolve %q: refused is %t", checks, resolve, refuse)
			}
		}
	}
}
