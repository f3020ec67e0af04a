//go:build integration

package main

import (
	"errors"
	"testing"

	"repld/test/mutants"
)

// A sample fails only if a critical mutant survives completed tests or a mutant no longer applies.
// A full run also fails if the result is inconclusive.
func TestExitCode(t *testing.T) {
	caught := mutants.Outcome{By: "x", Mutant: mutants.Mutant{Critical: true}}
	missed, critical := mutants.Outcome{}, mutants.Outcome{Mutant: mutants.Mutant{Critical: true}}
	late := mutants.Outcome{Late: true, Mutant: mutants.Mutant{Critical: true}}
	for _, c := range []struct {
		what         string
		all          []mutants.Outcome
		err          error
		whole, piece int
	}{
		{"nothing", nil, nil, 2, 0},
		{"all caught", []mutants.Outcome{caught, caught}, nil, 0, 0},
		{"one of two missed", []mutants.Outcome{caught, missed}, nil, 1, 0},
		{"a critical one missed", []mutants.Outcome{caught, critical}, nil, 1, 1},
		{"not in time", []mutants.Outcome{caught, late}, nil, 2, 0},
		{"does not fit", []mutants.Outcome{caught}, errors.New("does not fit"), 2, 2},
	} {
		for sample, want := range map[bool]int{false: c.whole, true: c.piece} {
			n := tally{byLayer: map[string]int{}, sample: sample}
			for _, o := range c.all {
				n.add(o, nil)
			}
			if c.err != nil {
				n.add(mutants.Outcome{}, c.err)
			}
			if got := n.exitCode(); got != want {
				t.Errorf("%s, sample %v: exit code %d, want %d", c.what, sample, got, want)
			}
		}
	}
}
