package main

import (
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"testing"
)

// The reference is generated from the command table, and a test of the server keeps it current.
func TestEveryCommandFamilyHasARow(t *testing.T) {
	reference, err := os.ReadFile("../../docs/reference/commands.md")
	sections := strings.Split(string(reference), "\n### ")[1:]
	if err != nil || len(sections) == 0 {
		t.Fatalf("the reference has no families: %v", err)
	}
	rng := rand.New(rand.NewPCG(1, 1))
	for _, section := range sections {
		family, list, _ := strings.Cut(section, "\n")
		listed := func(args []string) bool { return strings.Contains(list, "| `"+args[0]+"` |") }
		covered := slices.ContainsFunc(commandRows, func(r commandRow) bool {
			return r.family == family && slices.ContainsFunc(r.request.expand(rng, 0, 1), listed)
		})
		// A single node refuses the cluster commands. Valkey lacks JSON, which bench-json measures.
		if !covered && family != "cluster" && family != "json" {
			t.Errorf("no row measures a command of the family %s: add one to commandRows", family)
		}
	}
}

func TestCommandSummaryOmitsRowsThatASystemLacks(t *testing.T) {
	var out strings.Builder
	commandReport{Systems: []string{"a", "b"}, Rows: []commandCost{
		{Name: "GET", Microseconds: map[string]float64{"a": 1, "b": 2}},
		{Name: "SET", Microseconds: map[string]float64{"a": 8, "b": 1}},
		{Name: "ONCE", Microseconds: map[string]float64{"a": 100}},
	}}.print(&out)
	if !strings.HasSuffix(out.String(), "a over b: geometric mean 2.00, worst row 8.00 (SET)\n") {
		t.Fatal(out.String())
	}
}
