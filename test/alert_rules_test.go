package test

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// TestAlertRules: the alerts of deploy/alert-rules.yml, the dashboard, and the manual's page on monitoring, speak of metrics that nodes have.
func TestAlertRules(t *testing.T) {
	var files []string
	for _, room := range []string{"../internal/node/*.go", "../internal/group/*.go", "../internal/group/*/*.go"} {
		found, err := filepath.Glob(room)
		if err != nil || len(found) == 0 {
			t.Fatalf("%s: %v, %v", room, found, err)
		}
		files = append(files, found...)
	}
	var code strings.Builder
	for _, f := range files {
		b, err := os.ReadFile(f)
		if err != nil {
			t.Fatal(err)
		}
		code.Write(b)
	}
	for _, file := range []string{"../deploy/alert-rules.yml", "../deploy/grafana.json", "../docs/operating/monitoring.md"} {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		names := regexp.MustCompile(`\brepld_([a-z_]+)`).FindAllStringSubmatch(string(text), -1)
		if len(names) < 10 {
			t.Errorf("%s names %d metrics", file, len(names))
		}
		for _, name := range names {
			base := strings.TrimSuffix(strings.TrimSuffix(name[1], "_sum"), "_count")
			if !strings.Contains(code.String(), `"`+base+`"`) && !strings.Contains(code.String(), `"repld_`+base+`"`) {
				t.Errorf("%s: nodes have no metric %s", file, name[0])
			}
		}
	}
}
