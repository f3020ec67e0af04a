package mutants

import (
	"slices"
	"testing"
)

func TestRecordedTestRunsFirst(t *testing.T) {
	m := Mutant{Name: "m", Rule: "R1", Layers: layers(logTests, simTests)}
	for _, c := range []struct {
		by, how string
		first   []Layer
	}{
		{"wal", "TestRecover/tail", layers(logTests.only("^TestRecover$"))},
		{"sim", "TestSeeds does not end", layers(simTests.only("^TestSeeds$"))},
		{"sim", "TestOutsideTheLayer", nil},
		{"removed layer", "TestSeeds", nil},
		{"wal", "(panic: index out of range)", nil},
		{"", "", nil},
	} {
		score := Score{rows: map[string]string{}}
		score.Set(Outcome{Mutant: m, By: c.by, How: c.how})
		want := slices.Concat(c.first, m.Layers)
		if got := score.Prioritize(m).Layers; !slices.Equal(got, want) {
			t.Errorf("caught by %q in %q: layers %v, want %v", c.how, c.by, got, want)
		}
	}
}
