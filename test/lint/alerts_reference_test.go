package lint

import (
	"cmp"
	"strings"
	"testing"
	"text/template"

	"go.yaml.in/yaml/v3"
)

const alertsIntroduction = `# Alerts

These are the Prometheus alerts of [~alert-rules.yml~](../../deploy/alert-rules.yml), which has
their expressions. [Monitoring](../operating/monitoring.md#metrics) shows how to load them.

An alert fires once its condition has lasted for the time given. ~RepldCriticalAlarm~ covers the
critical [alarms](alarms.md) that have no alert of their own, and ~RepldAlarm~ all other alarms.

| Alert | Severity | After | Summary | What to do |
|---|---|---|---|---|
`

// TestAlertsReference generates the page from the rules and their annotations.
func TestAlertsReference(t *testing.T) {
	type rule struct {
		Alert, For  string
		Labels      struct{ Severity string }
		Annotations struct{ Summary, Action string }
	}
	var file struct{ Groups []struct{ Rules []rule } }
	if err := yaml.Unmarshal([]byte(source(t, "deploy/alert-rules.yml")), &file); err != nil {
		t.Fatal(err)
	}
	var rows []string
	for _, group := range file.Groups {
		for _, r := range group.Rules {
			summary := withPlaceholders(t, r.Annotations.Summary) + "."
			rows = append(rows, tableRow(r.Alert, r.Labels.Severity, cmp.Or(r.For, "0s"), summary, r.Annotations.Action))
		}
	}
	checkReference(t, "alerts.md", alertsIntroduction, rows)
}

// withPlaceholders expands an annotation as Prometheus does, with words such as NODE as the values.
func withPlaceholders(t *testing.T, annotation string) string {
	labels := map[string]string{
		"namespace": "", "cluster": "CLUSTER", "group": "GROUP", "node": "NODE",
		"instance": "ADDRESS", "alarm": "NAME", "limit": "NAME",
	}
	functions := template.FuncMap{"humanizePercentage": func(value string) string { return value + "%" }}
	parsed, err := template.New("").Option("missingkey=error").Funcs(functions).
		Parse(`{{ $labels := . }}{{ $value := "N" }}` + annotation)
	if err != nil {
		t.Fatal(err)
	}
	var text strings.Builder
	if err := parsed.Execute(&text, labels); err != nil {
		t.Fatal(err)
	}
	return text.String()
}
