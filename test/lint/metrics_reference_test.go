package lint

import (
	"go/ast"
	"go/parser"
	"go/token"
	"slices"
	"strconv"
	"strings"
	"testing"
)

const metricsIntroduction = `# Metrics

Each node serves these on ~/metrics~ at its ~admin.http~ address, with the usual ~process_~ and ~go_~
metrics. The recommended [alerts](alerts.md) are based on them. A metric is absent while its
feature is not in use.

An [agent](agent.md#monitoring) serves the ~repld_agent_~ metrics at its ~--http~
address. They have no labels.

The others have the labels ~cluster~ and ~node~, and ~group~ if the node has several groups.
Those of a standby, a role, a background job or a phase also have ~standby~, ~role~, ~task~ or
~phase~, and ~repld_alarm_raised~ has the name of the [alarm](alarms.md) and its severity as ~alarm~
and ~level~. Names that end in ~_total~ are counters. ~repld_read_duration_seconds~,
~repld_write_duration_seconds~ and ~repld_write_phase_seconds~ are histograms, and the rest are
gauges. The ~repld_memory_~ metrics describe the whole process, so do not sum them over groups.

| Name | Meaning |
|---|---|
`

// TestMetricsReference generates the page from the names and help texts in the code.
func TestMetricsReference(t *testing.T) {
	all := map[string]string{}
	walk(t, func(path string) {
		text := source(t, path)
		if !strings.HasPrefix(path, "internal/") || strings.HasSuffix(path, "_test.go") ||
			!strings.Contains(text, "prometheus") && !strings.Contains(text, "gauge") {
			return
		}
		file, err := parser.ParseFile(token.NewFileSet(), path, text, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		ast.Inspect(file, func(n ast.Node) bool {
			if name, help := declaredMetric(n); name != "" && help != "" {
				name = "repld_" + strings.TrimPrefix(name, "repld_")
				if all[name] != "" && all[name] != help {
					t.Errorf("%s: %s has two help texts", path, name)
				}
				all[name] = help
			}
			return true
		})
	})
	var rows []string
	for name, help := range all {
		rows = append(rows, tableRow(name, capitalized(help)))
	}
	checkReference(t, "metrics.md", metricsIntroduction, rows)
}

// declaredMetric returns the name and help text of a call such as gauge("name", "help", …), or of
// Prometheus options.
func declaredMetric(n ast.Node) (name, help string) {
	switch n := n.(type) {
	case *ast.CallExpr:
		callee := n.Fun
		if selector, ok := callee.(*ast.SelectorExpr); ok {
			callee = selector.Sel
		}
		declares := []string{"gauge", "count", "counter", "emit", "newmetricdesc", "newdesc"}
		if id, ok := callee.(*ast.Ident); ok && len(n.Args) >= 2 && slices.Contains(declares, strings.ToLower(id.Name)) {
			return stringValue(n.Args[0]), stringValue(n.Args[1])
		}
	case *ast.CompositeLit:
		for _, element := range n.Elts {
			if field, ok := element.(*ast.KeyValueExpr); ok && typeName(field.Key) == "Name" {
				name = stringValue(field.Value)
			} else if ok && typeName(field.Key) == "Help" {
				help = stringValue(field.Value)
			}
		}
	}
	return name, help
}

// stringValue returns the value of a string literal or of a sum of them, or "".
func stringValue(e ast.Expr) (s string) {
	switch e := e.(type) {
	case *ast.BasicLit:
		s, _ = strconv.Unquote(e.Value) // "" for a number
	case *ast.BinaryExpr:
		s = stringValue(e.X) + stringValue(e.Y)
	}
	return s
}
